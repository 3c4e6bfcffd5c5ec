/* The library inside a program: event loops, threads, signals, reloads, and messages that are written in place. */

#include "check.h"

#include <signal.h>
#include <unistd.h>

static void write_in_place(void) {
    mainspring_engine *engine;
    mainspring_sender *sender;
    mainspring_receiver *receiver;
    mainspring_event event;
    void *bytes;
    OK(mainspring_engine_new(&engine));
    OK(mainspring_engine_channel(engine, 1, &sender, &receiver));
    IS(INVALID_ARGUMENT, mainspring_sender_commit(sender, 0, 0, NULL));
    IS(INVALID_ARGUMENT, mainspring_sender_claim(sender, SIZE_MAX, &bytes));
    IS(NULL_POINTER, mainspring_sender_claim(sender, 1, NULL));

    for (size_t len = 0; len < 3000000; len = 4 * len + 16) {
        OK(mainspring_sender_send(sender, "full", 4, 0, NULL));
        OK(mainspring_sender_claim(sender, len + 10, &bytes));
        memset(bytes, (int)(len % 251), len);
        IS(INVALID_ARGUMENT, mainspring_sender_commit(sender, len + 11, 0, NULL));
        IS(TIMEOUT, mainspring_sender_commit(sender, len, 0, NULL));
        IS(INVALID_ARGUMENT, mainspring_sender_commit(sender, len + 1, 0, NULL));
        expect_message(receiver, "full");
        IS(TIMEOUT, mainspring_receiver_recv(receiver, 0, NULL, &event));
        OK(mainspring_sender_commit(sender, len, MAINSPRING_FOREVER, NULL));
        IS(INVALID_ARGUMENT, mainspring_sender_commit(sender, len, 0, NULL));
        OK(mainspring_receiver_recv(receiver, LONG, NULL, &event));
        ASSERT(event.len == len);
        for (size_t at = 0; at < len; at++) ASSERT(((const unsigned char *)event.data)[at] == len % 251);
        IS(TIMEOUT, mainspring_receiver_recv(receiver, 0, NULL, &event));
    }

    /* A send ends the claim. */
    OK(mainspring_sender_claim(sender, 8, &bytes));
    OK(mainspring_sender_send(sender, "last", 4, 0, NULL));
    IS(INVALID_ARGUMENT, mainspring_sender_commit(sender, 8, 0, NULL));
    OK(mainspring_sender_free(sender));
    OK(mainspring_receiver_free(receiver));
    OK(mainspring_engine_free(engine));
}

static void reading_keeps_a_wake_up(void) {
    mainspring_engine *engine;
    mainspring_sender *sender, *clone;
    mainspring_receiver *receiver;
    mainspring_waiter *waiter;
    mainspring_event event;
    uint64_t value;
    OK(mainspring_engine_new(&engine));
    OK(mainspring_engine_channel(engine, 1, &sender, &receiver));
    OK(mainspring_waiter_new(&waiter));
    IS(INVALID_ARGUMENT, mainspring_sender_send_keyed(sender, "key", 3, "a", 1, 0, NULL));

    for (int round = 0; round < 2; round++) {
        IS(TIMEOUT, (round ? mainspring_receiver_recv_event : mainspring_receiver_recv)(receiver, 0, waiter, &event));
        OK(mainspring_receiver_missed(receiver, &value));
        OK(mainspring_receiver_handled(receiver));
        ASSERT(!is_woken(waiter, 0));
        OK(mainspring_sender_send(sender, "full", 4, 0, NULL));
        ASSERT(is_woken(waiter, LONG));

        IS(TIMEOUT, mainspring_sender_send(sender, "more", 4, 0, waiter));
        OK(round ? mainspring_sender_clone(sender, &clone) : mainspring_sender_stamped(sender, LONG, NULL, &value));
        ASSERT(!is_woken(waiter, 0));
        expect_message(receiver, "full");
        IS(TIMEOUT, mainspring_receiver_recv(receiver, 0, NULL, &event));
        ASSERT(is_woken(waiter, LONG));
    }

    /* A call that receives does end the wait. */
    IS(TIMEOUT, mainspring_receiver_recv(receiver, 0, waiter, &event));
    IS(TIMEOUT, mainspring_receiver_recv(receiver, 0, NULL, &event));
    OK(mainspring_sender_send(sender, "last", 4, 0, NULL));
    ASSERT(!is_woken(waiter, 0));
    expect_message(receiver, "last");

    /* A receiver that is freed while it waits leaks nothing. */
    IS(TIMEOUT, mainspring_receiver_recv(receiver, 0, waiter, &event));
    OK(mainspring_receiver_free(receiver));
    OK(mainspring_waiter_free(waiter));
    OK(mainspring_sender_free(clone));
    OK(mainspring_sender_free(sender));
    OK(mainspring_engine_free(engine));
}

static void a_cancelled_thread_frees_its_waiter(void) {
    mainspring_engine *engine;
    mainspring_pending *never;
    OK(mainspring_engine_new(&engine));
    OK(mainspring_engine_reached(engine, 1, &never));
    IS(NULL_POINTER, mainspring_waiter_cancel(NULL));
    for (int round = 0; round < 100; round++) {
        mainspring_waiter *waiter;
        pthread_t thread;
        OK(mainspring_waiter_new(&waiter));
        ASSERT(pthread_create(&thread, NULL, cancel, waiter) == 0);
        IS(CANCELLED, mainspring_pending_wait(never, LONG, waiter));
        OK(mainspring_waiter_free(waiter));
        pthread_join(thread, NULL);
    }
    OK(mainspring_pending_free(never));
    OK(mainspring_engine_free(engine));
}

static void threads_take_no_signals(void) {
    mainspring_engine *engine;
    mainspring_node *node;
    mainspring_exchange *root, *leaf;
    mainspring_listener *listener;
    mainspring_connector *connector;
    mainspring_service *service;
    mainspring_server *server;
    mainspring_ask *ask;
    mainspring_pending *settled;
    char url[64];
    OK(mainspring_engine_new(&engine));
    OK(mainspring_node_start(engine, NULL, &node));
    OK(mainspring_node_service(node, "slow", NULL, &service));
    OK(mainspring_service_serve(service, NULL, &server));
    OK(mainspring_service_ask(service, "", 0, LONG, &ask)); /* starts the thread for timers */
    OK(mainspring_exchange_new(NULL, NULL, &root));
    OK(mainspring_exchange_new(NULL, NULL, &leaf));
    OK(mainspring_listener_new(root, "ws://127.0.0.1:0", NULL, &listener));
    OK(mainspring_listener_url(listener, url, sizeof url, NULL));
    OK(mainspring_connector_new(leaf, url, NULL, &connector));
    OK(mainspring_exchange_settled(leaf, &settled));
    OK(finish(settled));

    /* This thread blocks each signal only now. If another thread took it, the process would end. */
    const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGUSR1, SIGALRM, 0};
    for (const int *number = numbers; *number; number++) {
        sigset_t blocked, before;
        int taken;
        sigemptyset(&blocked);
        sigaddset(&blocked, *number);
        ASSERT(pthread_sigmask(SIG_BLOCK, &blocked, &before) == 0 && !sigismember(&before, *number));
        ASSERT(signal(*number, SIG_DFL) != SIG_ERR && kill(getpid(), *number) == 0);
        ASSERT(sigwait(&blocked, &taken) == 0 && taken == *number);
    }

    OK(mainspring_ask_free(ask));
    OK(mainspring_server_free(server));
    OK(mainspring_service_free(service));
    OK(mainspring_node_free(node));
    OK(mainspring_engine_free(engine));

    OK(mainspring_connector_free(connector));
    OK(mainspring_listener_free(listener));
    OK(mainspring_exchange_free(leaf));
    OK(mainspring_exchange_free(root));
}

static void a_listener_takes_its_limit_and_its_view_of_clients(void) {
    mainspring_exchange *root;
    mainspring_listener *listener;
    OK(mainspring_exchange_new(NULL, NULL, &root));
    IS(INVALID_ARGUMENT, mainspring_listener_new(root, "ws://127.0.0.1:0", LIST("memory_max=much"), &listener));
    OK(mainspring_listener_new(root, "ws://127.0.0.1:0", LIST("memory_max=100000000", "show_clients=true"), &listener));
    OK(mainspring_listener_free(listener));
    OK(mainspring_exchange_free(root));
}

#define OLD "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define NEW "fedcba9876543210fedcba9876543210fedcba9876543210fedcba9876543210"
#define LISTEN "listen=127.0.0.1:0"
#define FILES(folder) "cert_file=" folder "/node.pem", "key_file=" folder "/node.key", "ca_file=" folder "/ca.pem"

/* Starts a node, and waits until `node` has an event with these words. */
static void expect_at_start(mainspring_engine *engine, mainspring_node *node, mainspring_texts settings,
                            const char *words) {
    mainspring_receiver *events;
    mainspring_node *other;
    mainspring_event event;
    OK(mainspring_node_events(node, &events));
    OK(mainspring_node_start(engine, settings, &other));
    do OK(mainspring_receiver_recv(events, LONG, NULL, &event));
    while (!strstr(event.note, words));
    OK(mainspring_node_free(other));
    OK(mainspring_receiver_free(events));
}

static void a_running_node_takes_new_secrets(void) {
    mainspring_engine *engine;
    mainspring_node *node;
    char join[64] = "join=";
    OK(mainspring_engine_new(&engine));
    OK(mainspring_node_start(engine, LIST(LISTEN, "secret=" OLD), &node));
    OK(mainspring_node_address(node, join + 5, sizeof join - 5, NULL));
    IS(INVALID_ARGUMENT, mainspring_node_reload_certificates(node));
    ASSERT(says("without certificate files"));

    OK(mainspring_node_set_secrets(node, OLD "\n" NEW "\n"));
    IS(NULL_POINTER, mainspring_node_set_secrets(node, NULL));
    IS(INVALID_ARGUMENT, mainspring_node_set_secrets(node, "hush"));
    ASSERT(says("64 hexadecimal digits") && !says("hush"));
    expect_at_start(engine, node, LIST(LISTEN, join, "name=old", "secret=" OLD), "connected to old");
    expect_at_start(engine, node, LIST(LISTEN, join, "name=new", "secret=" NEW), "connected to new");

    OK(mainspring_node_set_secrets(node, NEW));
    expect_at_start(engine, node, LIST(LISTEN, join, "secret=" OLD), "refused");
    OK(mainspring_node_free(node));
    OK(mainspring_engine_free(engine));
}

/* The folders `first` and `second` have the files of two authorities. */
static void a_running_node_reads_its_certificates_again(void) {
    mainspring_engine *engine;
    mainspring_node *node;
    char join[64] = "join=";
    OK(mainspring_engine_new(&engine));
    ASSERT(symlink("first", "keys") == 0);
    OK(mainspring_node_start(engine, LIST(LISTEN, FILES("keys")), &node));
    OK(mainspring_node_address(node, join + 5, sizeof join - 5, NULL));

    ASSERT(unlink("keys") == 0);
    IS(INVALID_ARGUMENT, mainspring_node_reload_certificates(node));
    ASSERT(says("keys/"));
    expect_at_start(engine, node, LIST(LISTEN, join, "name=first", FILES("first")), "connected to first");

    ASSERT(symlink("second", "keys") == 0);
    OK(mainspring_node_reload_certificates(node));
    expect_at_start(engine, node, LIST(LISTEN, join, "name=second", FILES("second")), "connected to second");
    ASSERT(unlink("keys") == 0);
    OK(mainspring_node_free(node));
    OK(mainspring_engine_free(engine));
}

/* A subscriber of the new node itself lets an attempt succeed before the node has met any other. */
static void a_new_publisher_reaches_a_running_subscriber_in_each_form(void) {
    mainspring_engine *engine;
    mainspring_node *older, *node;
    mainspring_topic *in, *out;
    mainspring_receiver *running, *own;
    mainspring_sender *publisher;
    mainspring_waiter *waiter;
    mainspring_bytes batch = {"news", 4};
    char join[64] = "join=";
    void *claim;
    OK(mainspring_engine_new(&engine));
    OK(mainspring_waiter_new(&waiter));
    OK(mainspring_node_start(engine, LIST(LISTEN, "secret=" OLD), &older));
    OK(mainspring_node_address(older, join + 5, sizeof join - 5, NULL));
    OK(mainspring_node_topic(older, "news", &in));
    OK(mainspring_topic_subscribe(in, &running));

    for (int form = 0; form < 7; form++) {
        OK(mainspring_node_start(engine, LIST(LISTEN, join, "secret=" OLD), &node));
        OK(mainspring_node_topic(node, "news", &out));
        OK(mainspring_topic_subscribe(out, &own));
        OK(mainspring_topic_publisher(out, &publisher));
        if (form == 0) OK(mainspring_sender_send(publisher, "news", 4, MAINSPRING_FOREVER, NULL));
        if (form == 1) OK(mainspring_sender_send(publisher, "news", 4, MAINSPRING_FOREVER, waiter));
        if (form == 2) OK(mainspring_sender_send(publisher, "news", 4, LONG, NULL));
        if (form == 3) OK(mainspring_sender_send_keyed(publisher, "key", 3, "news", 4, MAINSPRING_FOREVER, NULL));
        if (form == 4) OK(mainspring_sender_send_keyed(publisher, "key", 3, "news", 4, LONG, NULL));
        if (form == 5) OK(mainspring_sender_send_batch(publisher, &batch, 1, MAINSPRING_FOREVER, NULL, NULL));
        if (form == 6) {
            OK(mainspring_sender_claim(publisher, 4, &claim));
            memcpy(claim, "news", 4);
            OK(mainspring_sender_commit(publisher, 4, LONG, NULL));
        }
        expect_message(running, "news");
        OK(mainspring_receiver_handled(running));
        OK(mainspring_sender_free(publisher));
        OK(mainspring_receiver_free(own));
        OK(mainspring_topic_free(out));
        OK(mainspring_node_free(node));
    }
    OK(mainspring_receiver_free(running));
    OK(mainspring_topic_free(in));
    OK(mainspring_node_free(older));
    OK(mainspring_waiter_free(waiter));
    OK(mainspring_engine_free(engine));
}

int main(void) {
    ASSERT(strcmp(mainspring_version(), MAINSPRING_VERSION) == 0);
    write_in_place();
    reading_keeps_a_wake_up();
    a_cancelled_thread_frees_its_waiter();
    threads_take_no_signals();
    a_listener_takes_its_limit_and_its_view_of_clients();
    a_running_node_takes_new_secrets();
    a_running_node_reads_its_certificates_again();
    a_new_publisher_reaches_a_running_subscriber_in_each_form();
    return 0;
}
