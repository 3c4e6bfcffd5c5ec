/* What the tests in C share. It needs only the functions of released.h. */

#define _POSIX_C_SOURCE 200809L

#include <mainspring.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LONG 60000
#define ASSERT(condition) ((condition) ? (void)0 : fail(__FILE__, __LINE__, #condition))
#define IS(status, call) ASSERT((call) == MAINSPRING_##status)
#define OK(call) IS(OK, call)
#define LIST(...) ((const char *[]){__VA_ARGS__, NULL})

static inline void fail(const char *file, int line, const char *what) {
    fprintf(stderr, "%s:%d: %s does not hold; the last error: %s\n", file, line, what, mainspring_last_error());
    exit(1);
}

static inline int has(const void *data, size_t len, const char *text) {
    return len == strlen(text) && memcmp(data, text, len) == 0;
}

static inline int says(const char *word) { return strstr(mainspring_last_error(), word) != NULL; }

static inline int is_readable(int descriptor, int timeout_ms) {
    struct pollfd wanted = {descriptor, POLLIN, 0};
    return poll(&wanted, 1, timeout_ms) == 1;
}

static inline mainspring_status finish(mainspring_pending *pending) {
    mainspring_status status = mainspring_pending_wait(pending, LONG, NULL);
    ASSERT(mainspring_pending_wait(pending, 0, NULL) == status);
    OK(mainspring_pending_free(pending));
    return status;
}

static inline void expect_message(mainspring_receiver *receiver, const char *text) {
    mainspring_event event;
    OK(mainspring_receiver_recv(receiver, LONG, NULL, &event));
    ASSERT(event.kind == MAINSPRING_MESSAGE && has(event.data, event.len, text));
}

static inline void *cancel(void *waiter) {
    OK(mainspring_waiter_cancel(waiter));
    return NULL;
}

/* Waits for the descriptor of a waiter, and clears it. */
static inline int is_woken(mainspring_waiter *waiter, int timeout_ms) {
    int descriptor;
    OK(mainspring_waiter_descriptor(waiter, &descriptor));
    return is_readable(descriptor, timeout_ms) && mainspring_waiter_clear(waiter) == MAINSPRING_OK;
}
