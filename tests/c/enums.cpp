// Each enum holds the values of a later library, in the size that C gives it. This file is only compiled.

#include <mainspring.h>

// C++17 allows these braces only for an enum with a fixed type.
template <typename Enum> constexpr bool has_room = Enum{1 << 30} == 1 << 30 && sizeof(Enum) == sizeof(int);

static_assert(has_room<mainspring_status> && has_room<mainspring_event_kind>);
static_assert(has_room<mainspring_freshness> && has_room<mainspring_ask_error>);
