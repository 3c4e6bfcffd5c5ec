"""Prints the first state of an object, through ctypes: observe.py LIBRARY URL."""

import sys
from ctypes import CDLL, Structure, byref, c_char_p, c_int64, c_size_t, c_uint64, c_void_p, string_at

library = CDLL(sys.argv[1])
library.mainspring_last_error.restype = c_char_p


class View(Structure):
    _fields_ = (("data", c_void_p), ("len", c_size_t), ("format", c_char_p), ("rest", c_uint64 * 4))


def call(name: str, *arguments: object) -> None:
    if library[f"mainspring_{name}"](*arguments) != 0:
        sys.exit(f"error: {library.mainspring_last_error().decode()}")


exchange, upstream, descriptor, observer, stream, state = (c_void_p() for _ in range(6))
view, minute = View(), c_int64(60_000)
call("exchange_new", None, None, byref(exchange))
call("connector_new", exchange, sys.argv[2].encode(), None, byref(upstream))
call("descriptor_new", b'"temperature"', (c_char_p * 2)(b'"room"', None), byref(descriptor))
call("exchange_observe", exchange, descriptor, byref(observer))
call("observer_next", observer, minute, None, byref(stream))
call("stream_next", stream, minute, None, byref(state))
call("state_read", state, byref(view))
print(string_at(view.data, view.len).decode())
call("connector_free", upstream)
