/* Two threads, two channels, one clock. */

#include <inttypes.h>
#include <mainspring.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

static void check(mainspring_status status) {
    if (status != MAINSPRING_OK) {
        fprintf(stderr, "error: %s\n", mainspring_last_error());
        exit(1);
    }
}

static void *quote(void *sender) {
    check(mainspring_sender_send((mainspring_sender *)sender, "1.25", 4, MAINSPRING_FOREVER, NULL));
    return NULL;
}

static void print_next(const char *name, mainspring_receiver *receiver) {
    mainspring_event event;
    check(mainspring_receiver_recv_event(receiver, 60000, NULL, &event));
    if (event.kind == MAINSPRING_MESSAGE) {
        printf("%s: %" PRIu64 " is %.*s\n", name, event.seq, (int)event.len, (const char *)event.data);
    } else {
        printf("%s: has all up to %" PRIu64 "\n", name, event.seq);
    }
}

int main(void) {
    mainspring_engine *engine;
    mainspring_sender *orders, *quotes;
    mainspring_receiver *desk, *chart;
    check(mainspring_engine_new(&engine));
    check(mainspring_engine_channel(engine, 0, &orders, &desk));
    check(mainspring_engine_channel(engine, 0, &quotes, &chart));

    check(mainspring_sender_send(orders, "buy", 3, MAINSPRING_FOREVER, NULL));
    print_next("desk", desk); /* 1 is buy */

    pthread_t thread;
    if (pthread_create(&thread, NULL, quote, quotes) != 0) return 1;
    print_next("desk", desk); /* has all up to 2, the number of the quote */
    print_next("chart", chart); /* 2 is 1.25 */
    pthread_join(thread, NULL);

    mainspring_sender_free(orders);
    mainspring_sender_free(quotes);
    mainspring_receiver_free(desk);
    mainspring_receiver_free(chart);
    mainspring_engine_free(engine);
    return 0;
}
