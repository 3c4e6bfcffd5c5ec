/* Requests, pools and handled messages, between two nodes. */

#include "check.h"

/* Runs a call that returns `pending`, and waits for its success. */
#define AWAIT(call) (OK(call), OK(finish(pending)))
#define FAILS(status, error, ask) ASSERT(fails(ask, MAINSPRING_##status, MAINSPRING_ASK_##error))

static mainspring_node *here, *there;
static mainspring_waiter *waiter;
static mainspring_pending *pending;

/* ── requests ─────────────────────────────────────────────────────────────────────────────────────────────── */

static mainspring_service *asking, *serving;

static mainspring_ask *ask(const char *text, int64_t within_ms) {
    mainspring_ask *open;
    OK(mainspring_service_ask(asking, text, strlen(text), within_ms, &open));
    return open;
}

/* Waits as an event loop does. */
static mainspring_status await_answer(mainspring_ask *open, mainspring_bytes *answer) {
    mainspring_status status;
    while ((status = mainspring_ask_wait(open, 0, waiter, answer)) == MAINSPRING_TIMEOUT) {
        ASSERT(is_woken(waiter, LONG));
    }
    ASSERT(mainspring_ask_wait(open, 0, NULL, answer) == status);
    return status;
}

static int fails(mainspring_ask *open, mainspring_status status, mainspring_ask_error expected) {
    mainspring_bytes answer;
    mainspring_ask_error error;
    if (await_answer(open, &answer) != status) return 0;
    OK(mainspring_ask_failure(open, &error));
    OK(mainspring_ask_free(open));
    return error == expected;
}

static void expect_answer(mainspring_ask *open, const char *text) {
    mainspring_bytes answer;
    mainspring_ask_error error;
    OK(await_answer(open, &answer));
    ASSERT(has(answer.data, answer.len, text));
    IS(INVALID_ARGUMENT, mainspring_ask_failure(open, &error));
    OK(mainspring_ask_free(open));
}

static mainspring_request *expect_request(mainspring_server *server, const char *text) {
    mainspring_request *request;
    mainspring_bytes bytes;
    while (mainspring_server_next(server, 0, waiter, &request) == MAINSPRING_TIMEOUT) ASSERT(is_woken(waiter, LONG));
    OK(mainspring_request_read(request, &bytes));
    ASSERT(has(bytes.data, bytes.len, text));
    return request;
}

static void reply(mainspring_request *request, const char *text) {
    IS(NULL_POINTER, mainspring_request_reply(request, NULL, 1));
    OK(mainspring_request_reply(request, text, strlen(text)));
    IS(INVALID_ARGUMENT, mainspring_request_reply(request, "again", 5));
    OK(mainspring_request_free(request));
}

static mainspring_server *serve(const char *service, const char *prefetch) {
    mainspring_server *server;
    OK(mainspring_service_free(asking));
    OK(mainspring_node_service(here, service, LIST("message_max=20", "capacity=2"), &asking));
    OK(mainspring_node_service(there, service, LIST("message_max=20"), &serving));
    AWAIT(mainspring_service_running_servers(asking, LONG, &pending));
    FAILS(UNREACHED, NO_SERVER, ask("early", LONG));

    IS(INVALID_ARGUMENT, mainspring_service_serve(serving, LIST("prefetch=0"), &server));
    IS(INVALID_ARGUMENT, mainspring_service_serve(serving, LIST("stage=true"), &server));
    ASSERT(says("there is no setting stage"));
    OK(mainspring_service_serve(serving, LIST("id=one", prefetch), &server));
    OK(mainspring_service_free(serving));
    AWAIT(mainspring_server_attached(server, LONG, &pending));
    AWAIT(mainspring_service_servers(asking, 1, &pending));
    return server;
}

static void a_server_answers_in_any_order_and_drains(void) {
    mainspring_server *server = serve("answers", "prefetch=2");
    mainspring_ask *first = ask("first", MAINSPRING_FOREVER), *second;
    mainspring_request *held = expect_request(server, "first");
    OK(mainspring_service_ask_keyed(asking, "key", 3, NULL, 0, INT64_MAX, &second));
    reply(expect_request(server, ""), "2");
    expect_answer(second, "2");

    OK(mainspring_server_drain(server, &pending));
    reply(held, "1");
    IS(CLOSED, mainspring_server_next(server, LONG, NULL, &held));
    OK(finish(pending));
    expect_answer(first, "1");
    OK(mainspring_server_free(server));
}

static void each_failure_says_whether_the_request_may_have_run(void) {
    const char *large = "more than the twenty bytes of a message";
    mainspring_server *server = serve("failures", "prefetch=1");
    FAILS(INVALID_ARGUMENT, UNDELIVERABLE, ask(large, LONG));

    mainspring_ask *open = ask("dropped", LONG);
    OK(mainspring_request_free(expect_request(server, "dropped")));
    FAILS(LOST, UNANSWERED, open);

    open = ask("large", LONG);
    reply(expect_request(server, "large"), large);
    FAILS(LOST, BAD_ANSWER, open);

    /* The server holds one request, so the next ones wait at the asker. */
    open = ask("held", LONG);
    mainspring_request *held = expect_request(server, "held");
    FAILS(UNREACHED, EXPIRED, ask("unsent", 5));
    mainspring_ask *waiting[] = {ask("1", LONG), ask("2", LONG)};
    FAILS(LIMIT, BUSY, ask("3", LONG));
    for (int at = 0; at < 2; at++) OK(mainspring_ask_free(waiting[at]));

    OK(mainspring_waiter_clear(waiter));
    IS(TIMEOUT, mainspring_request_wait_abandoned(held, 0, waiter));
    OK(mainspring_ask_free(open));
    ASSERT(is_woken(waiter, LONG));
    OK(mainspring_request_wait_abandoned(held, LONG, NULL));
    IS(CLOSED, mainspring_request_reply(held, "late", 4));
    OK(mainspring_request_free(held));

    open = ask("lost", LONG);
    held = expect_request(server, "lost");
    OK(mainspring_server_free(server));
    FAILS(LOST, SERVER_LOST, open);
    OK(mainspring_request_free(held));
}

static void a_request_expires_while_its_asker_does_other_work(void) {
    mainspring_server *server = serve("expiry", "prefetch=64");
    mainspring_request *request = NULL;
    mainspring_bytes answer;
    /* On a busy machine, a request can expire before the server has it. */
    for (int64_t within_ms = 100; !request; within_ms *= 2) {
        mainspring_ask *open = ask("slow", within_ms);
        ASSERT(within_ms < LONG && mainspring_ask_wait(open, 0, NULL, &answer) != MAINSPRING_OK);
        if (mainspring_server_next(server, within_ms, NULL, &request) == MAINSPRING_OK) {
            OK(mainspring_request_wait_abandoned(request, LONG, NULL));
            FAILS(LOST, EXPIRED, open);
        } else {
            OK(mainspring_ask_free(open));
        }
    }
    OK(mainspring_request_free(request));
    OK(mainspring_server_free(server));
}

/* ── topics and pools ─────────────────────────────────────────────────────────────────────────────────────── */

static mainspring_topic *out, *in;
static mainspring_sender *publisher;

static void with_topic(const char *name, mainspring_texts settings, void (*test)(void)) {
    OK(mainspring_node_topic_with(here, name, settings, &out));
    OK(mainspring_node_topic(there, name, &in));
    OK(mainspring_topic_publisher(out, &publisher));
    test();
    OK(mainspring_sender_free(publisher));
    OK(mainspring_topic_free(out));
    OK(mainspring_topic_free(in));
}

static mainspring_receiver *subscribe(mainspring_texts settings) {
    mainspring_receiver *receiver;
    OK(mainspring_topic_subscribe_with(in, settings, &receiver));
    AWAIT(mainspring_receiver_attached(receiver, LONG, &pending));
    return receiver;
}

static void publish(const char *text) { OK(mainspring_sender_send(publisher, text, strlen(text), LONG, NULL)); }

static uint64_t expect_job(mainspring_receiver *worker, const char *text, uint32_t expected) {
    mainspring_event job;
    uint32_t repeats;
    OK(mainspring_receiver_recv(worker, LONG, NULL, &job));
    OK(mainspring_receiver_repeats(worker, &repeats));
    ASSERT(has(job.data, job.len, text) && repeats == expected);
    return job.seq;
}

static void a_message_is_handled_without_the_next_one(void) {
    mainspring_receiver *subscriber;
    OK(mainspring_topic_subscribe(in, &subscriber));
    publish("first");
    OK(mainspring_topic_flush(out, &pending));
    expect_message(subscriber, "first");
    IS(TIMEOUT, mainspring_pending_wait(pending, 20, NULL));
    publish("second");
    publish("third");
    AWAIT(mainspring_receiver_handled(subscriber));

    /* Later messages are handled as before, by the call for the next one. */
    expect_message(subscriber, "second");
    expect_message(subscriber, "third");
    mainspring_receiver *undelivered;
    OK(mainspring_topic_undelivered(out, &undelivered));
    IS(INVALID_ARGUMENT, mainspring_receiver_drain(undelivered, &pending));
    OK(mainspring_receiver_free(subscriber));
    expect_message(undelivered, "third");
    OK(mainspring_receiver_free(undelivered));
}

static void a_pool_repeats_the_jobs_that_are_not_finished(void) {
    mainspring_receiver *first = subscribe(LIST("pool=workers", "prefetch=1")), *second;
    mainspring_event event;
    uint32_t repeats;
    IS(INVALID_ARGUMENT, mainspring_topic_subscribe_with(in, LIST("prefetch=1"), &second));
    IS(INVALID_ARGUMENT, mainspring_receiver_repeats(first, &repeats));
    publish("hard");
    for (repeats = 0; repeats < 2; repeats++) {
        OK(mainspring_receiver_give_back(first, expect_job(first, "hard", repeats)));
    }
    expect_job(first, "hard", 2);

    second = subscribe(LIST("pool=workers"));
    OK(mainspring_receiver_free(first));
    uint64_t seq = expect_job(second, "hard", 3);
    OK(mainspring_receiver_handled(second));
    IS(INVALID_ARGUMENT, mainspring_receiver_give_back(second, seq));
    AWAIT(mainspring_topic_flush(out, &pending));

    publish("last");
    OK(mainspring_receiver_drain(second, &pending));
    expect_job(second, "last", 0);
    IS(CLOSED, mainspring_receiver_recv(second, LONG, NULL, &event));
    OK(finish(pending));
    OK(mainspring_receiver_free(second));
}

typedef struct {
    size_t len;
    uint64_t seqs[3];
} batch;

static void collect(void *context, const mainspring_event *job) {
    batch *jobs = context;
    jobs->seqs[jobs->len++] = job->seq;
}

/* Publishes three messages, and receives them in batches. */
static batch pass_batch(mainspring_receiver *receiver) {
    batch jobs = {0, {0}};
    publish("a");
    publish("b");
    publish("c");
    while (jobs.len < 3) OK(mainspring_receiver_recv_batch(receiver, 3 - jobs.len, collect, &jobs, LONG, NULL, NULL));
    return jobs;
}

static void a_batch_is_handled_by_its_handler_without_a_stage(void) {
    mainspring_receiver *worker = subscribe(LIST("pool=writers", "stage=false"));
    pass_batch(worker);
    AWAIT(mainspring_topic_flush(out, &pending));
    OK(mainspring_receiver_free(worker));
}

static void a_pool_repeats_a_collected_batch_unless_its_worker_has_asked_again(void) {
    mainspring_receiver *first = subscribe(LIST("pool=writers"));
    const mainspring_event *jobs;
    size_t count;
    IS(INVALID_ARGUMENT, mainspring_receiver_collect(first, 0, LONG, NULL, &jobs, &count));
    IS(TIMEOUT, mainspring_receiver_collect(first, 8, 0, waiter, &jobs, &count));
    ASSERT(!jobs && count == 0);
    for (const char **text = LIST("written", "collected"); *text; text++) {
        publish(*text);
        OK(mainspring_receiver_collect(first, 8, LONG, NULL, &jobs, &count));
        ASSERT(count == 1 && jobs[0].kind == MAINSPRING_MESSAGE && has(jobs[0].data, jobs[0].len, *text));
    }
    mainspring_receiver *second = subscribe(LIST("pool=writers"));
    OK(mainspring_receiver_free(first));
    expect_job(second, "collected", 1);
    OK(mainspring_receiver_free(second));
}

static void a_flush_fails_once_for_the_jobs_of_a_pool_that_is_forgotten(void) {
    mainspring_receiver *auditor = subscribe(NULL);
    for (int is_forgotten = 0; is_forgotten < 2; is_forgotten++) {
        publish("job");
        expect_message(auditor, "job");
        OK(mainspring_receiver_handled(auditor));
        OK(mainspring_topic_forget_pool(out, "printers"));
        OK(mainspring_topic_flush(out, &pending));
        ASSERT(finish(pending) == (is_forgotten ? MAINSPRING_OK : MAINSPRING_LOST));
    }
    OK(mainspring_receiver_free(auditor));
}

static void a_pool_repeats_the_batch_that_a_stage_has_not_declared(void) {
    mainspring_receiver *first = subscribe(LIST("pool=writers", "stage=true"));
    batch jobs = pass_batch(first);
    OK(mainspring_receiver_give_back(first, jobs.seqs[1]));
    OK(mainspring_receiver_handled(first));
    expect_job(first, "b", 1);
    OK(mainspring_receiver_handled(first));
    AWAIT(mainspring_topic_flush(out, &pending));

    pass_batch(first);
    mainspring_receiver *second = subscribe(LIST("pool=writers"));
    OK(mainspring_receiver_free(first));
    expect_job(second, "a", 1);
    expect_job(second, "b", 1);
    expect_job(second, "c", 1);
    OK(mainspring_receiver_free(second));
}

static void no_call_that_receives_finishes_the_messages_of_a_stage(void) {
    mainspring_receiver *stage, *undelivered;
    mainspring_event event;
    IS(INVALID_ARGUMENT, mainspring_topic_subscribe_with(in, LIST("stage=yes"), &stage));
    ASSERT(says("stage: ") && says("true") && !stage);
    stage = subscribe(LIST("stage=true"));
    OK(mainspring_topic_undelivered(out, &undelivered));
    OK(mainspring_receiver_handled(stage));

    pass_batch(stage);
    publish("event");
    publish("plain");
    do OK(mainspring_receiver_recv_event(stage, LONG, NULL, &event));
    while (event.kind != MAINSPRING_MESSAGE);
    OK(mainspring_receiver_recv(stage, MAINSPRING_FOREVER, NULL, &event));
    IS(TIMEOUT, mainspring_receiver_recv(stage, 0, waiter, &event));
    OK(mainspring_topic_flush(out, &pending));
    IS(TIMEOUT, mainspring_pending_wait(pending, 20, NULL));

    /* The declaration keeps the wake-up of an event loop, and does not cover a message that has only arrived. */
    AWAIT(mainspring_receiver_handled(stage));
    publish("unread");
    ASSERT(is_woken(waiter, LONG));
    OK(mainspring_receiver_handled(stage));
    expect_message(stage, "unread");
    pass_batch(stage);
    OK(mainspring_receiver_free(stage));
    for (const char **text = LIST("unread", "a", "b", "c"); *text; text++) expect_message(undelivered, *text);
    OK(mainspring_receiver_free(undelivered));
}

static void a_stage_drains_when_it_has_declared_its_messages(void) {
    /* The workers come last, since their pool would miss the messages of later rounds. */
    for (int round = 0; round < 4; round++) {
        int is_worker = round / 2, declares = round % 2;
        mainspring_receiver *stage = subscribe(LIST("stage=true", is_worker ? "pool=writers" : NULL));
        mainspring_event event;
        mainspring_status status;
        pass_batch(stage);
        OK(mainspring_receiver_drain(stage, &pending));
        IS(TIMEOUT, mainspring_receiver_recv(stage, 20, NULL, &event));
        IS(TIMEOUT, mainspring_receiver_recv(stage, 0, waiter, &event));
        if (declares) {
            OK(mainspring_receiver_handled(stage));
            do ASSERT(is_woken(waiter, LONG));
            while ((status = mainspring_receiver_recv(stage, 0, waiter, &event)) == MAINSPRING_TIMEOUT);
            IS(CLOSED, status);
        }
        OK(mainspring_receiver_free(stage));
        ASSERT(finish(pending) == (declares ? MAINSPRING_OK : MAINSPRING_LOST));
        OK(mainspring_topic_flush(out, &pending));
        ASSERT(finish(pending) == (declares ? MAINSPRING_OK : MAINSPRING_LOST));
    }
}

static void a_key_stays_with_one_worker(void) {
    /* A publisher that waits for a subscriber is woken when it is cloned, and then waits again. */
    mainspring_sender *clone;
    OK(mainspring_waiter_clear(waiter));
    IS(TIMEOUT, mainspring_sender_send_keyed(publisher, "a", 1, "unsent", 6, 0, waiter));
    OK(mainspring_sender_clone(publisher, &clone));
    ASSERT(is_woken(waiter, LONG));
    OK(mainspring_waiter_clear(waiter));
    IS(TIMEOUT, mainspring_sender_send_keyed(publisher, "a", 1, "unsent", 6, 0, waiter));
    mainspring_receiver *workers[] = {subscribe(LIST("pool=p", "id=0")), subscribe(LIST("pool=p", "id=1"))};
    ASSERT(is_woken(waiter, LONG));
    AWAIT(mainspring_topic_subscribers(out, 2, &pending));

    enum { KEYS = 15, EACH = 3 };
    for (int at = 0; at < KEYS * EACH; at++) {
        unsigned char key = (unsigned char)(at % KEYS);
        OK(mainspring_sender_send_keyed(clone, &key, 1, &key, 1, LONG, NULL));
    }
    int counts[2][KEYS] = {{0}}, of_first = 0;
    for (int left = KEYS * EACH; left > 0; ASSERT(left == 0 || is_woken(waiter, LONG))) {
        mainspring_event job;
        for (int at = 0; at < 2; at++) {
            for (; mainspring_receiver_recv(workers[at], 0, waiter, &job) == MAINSPRING_OK; left--) {
                counts[at][*(const unsigned char *)job.data]++;
            }
        }
    }
    for (int key = 0; key < KEYS; key++) {
        ASSERT(counts[0][key] == EACH || counts[1][key] == EACH);
        of_first += counts[0][key] == EACH;
    }
    ASSERT(0 < of_first && of_first < KEYS);
    for (int at = 0; at < 2; at++) OK(mainspring_receiver_free(workers[at]));
    OK(mainspring_sender_free(clone));
}

static void a_late_subscriber_gets_retained_messages(void) {
    mainspring_receiver *early = subscribe(NULL);
    publish("kept");
    expect_message(early, "kept");
    mainspring_receiver *late = subscribe(LIST("retained=true"));
    expect_message(late, "kept");
    OK(mainspring_receiver_free(early));
    OK(mainspring_receiver_free(late));
}

int main(void) {
    mainspring_engine *engine;
    OK(mainspring_engine_new(&engine));
    OK(mainspring_waiter_new(&waiter));
    OK(mainspring_node_start(engine, LIST("cluster=services"), &here));
    OK(mainspring_node_start(engine, LIST("cluster=services"), &there));
    IS(INVALID_ARGUMENT, mainspring_node_service(here, "wrong", LIST("retain=1"), &asking));
    IS(INVALID_ARGUMENT, mainspring_node_topic_with(here, "wrong", LIST("slow=never"), &out));
    IS(INVALID_ARGUMENT, mainspring_node_topic_with(here, "wrong", LIST("capacity=1000000000"), &out));

    a_server_answers_in_any_order_and_drains();
    each_failure_says_whether_the_request_may_have_run();
    a_request_expires_while_its_asker_does_other_work();
    with_topic("handled", NULL, a_message_is_handled_without_the_next_one);
    with_topic("jobs", LIST("redeliver=3", "require_pool=workers"), a_pool_repeats_the_jobs_that_are_not_finished);
    with_topic("batches", NULL, a_batch_is_handled_by_its_handler_without_a_stage);
    with_topic("collected", NULL, a_pool_repeats_a_collected_batch_unless_its_worker_has_asked_again);
    with_topic("forgotten", LIST("require_pool=printers"), a_flush_fails_once_for_the_jobs_of_a_pool_that_is_forgotten);
    with_topic("rows", NULL, a_pool_repeats_the_batch_that_a_stage_has_not_declared);
    with_topic("staged", LIST("slow=skip"), no_call_that_receives_finishes_the_messages_of_a_stage);
    with_topic("drained", LIST("redeliver=0"), a_stage_drains_when_it_has_declared_its_messages);
    with_topic("keys", LIST("linger_ms=0", "job_timeout_ms=60000"), a_key_stays_with_one_worker);
    with_topic("feed", LIST("retain=8", "slow=skip"), a_late_subscriber_gets_retained_messages);

    OK(mainspring_node_free(here));
    FAILS(CLOSED, LEFT, ask("late", LONG));
    OK(mainspring_service_free(asking));
    OK(mainspring_node_abort(there));
    OK(mainspring_waiter_free(waiter));
    OK(mainspring_engine_free(engine));
    return 0;
}
