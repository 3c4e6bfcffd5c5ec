/* Answers `mainspring ask echo`. At Ctrl-C it finishes the requests that it has accepted, and ends. */

#define _POSIX_C_SOURCE 200809L

#include <mainspring.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

static void check(mainspring_status status) {
    if (status == MAINSPRING_OK) return;
    fprintf(stderr, "error: %s\n", mainspring_last_error());
    exit(1);
}

static sigset_t signals;

static void *cancel_at_signal(void *waiter) {
    int number;
    sigwait(&signals, &number);
    check(mainspring_waiter_cancel((mainspring_waiter *)waiter));
    return NULL;
}

static void serve_until(mainspring_status end, mainspring_server *server, mainspring_waiter *waiter) {
    mainspring_status status;
    mainspring_request *request;
    while ((status = mainspring_server_next(server, MAINSPRING_FOREVER, waiter, &request)) != end) {
        mainspring_bytes text;
        check(status);
        check(mainspring_request_read(request, &text));
        mainspring_request_reply(request, text.data, text.len); /* fails if the request is abandoned */
        mainspring_request_free(request);
    }
}

int main(void) {
    mainspring_waiter *waiter;
    pthread_t thread;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    pthread_sigmask(SIG_BLOCK, &signals, NULL); /* before the program starts threads, which inherit it */
    check(mainspring_waiter_new(&waiter));
    if (pthread_create(&thread, NULL, cancel_at_signal, waiter) != 0) return 1;

    mainspring_engine *engine;
    mainspring_node *node;
    mainspring_service *service;
    mainspring_server *server;
    check(mainspring_engine_new(&engine));
    check(mainspring_node_start(engine, NULL, &node));
    check(mainspring_node_service(node, "echo", NULL, &service));
    check(mainspring_service_serve(service, NULL, &server));
    serve_until(MAINSPRING_CANCELLED, server, waiter);
    pthread_join(thread, NULL);
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL); /* a second Ctrl-C ends the program at once */

    mainspring_pending *left;
    check(mainspring_node_leave(node, 30000, &left));
    serve_until(MAINSPRING_CLOSED, server, NULL); /* without the waiter, which stays cancelled */
    check(mainspring_pending_wait(left, MAINSPRING_FOREVER, NULL));

    mainspring_pending_free(left);
    mainspring_server_free(server);
    mainspring_service_free(service);
    mainspring_node_free(node);
    mainspring_engine_free(engine);
    mainspring_waiter_free(waiter);
    return 0;
}
