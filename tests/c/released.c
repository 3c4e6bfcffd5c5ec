/* Calls the basic functions, with right and with wrong arguments. It is also built with released.h. */

#include "check.h"

/* ── channels ─────────────────────────────────────────────────────────────────────────────────────────────── */

struct batch {
    mainspring_receiver *receiver;
    size_t bytes;
};

static void add_length(void *context, const mainspring_event *message) {
    struct batch *batch = context;
    mainspring_event inner;
    IS(BUSY, mainspring_receiver_recv(batch->receiver, 0, NULL, &inner));
    batch->bytes += message->len;
}

static void channels(void) {
    mainspring_engine *engine;
    mainspring_sender *sender, *second;
    mainspring_receiver *receiver;
    mainspring_pending *reached;
    mainspring_event event;
    uint64_t seq;
    size_t count;
    ASSERT(strlen(mainspring_version()) > 0 && strstr(mainspring_status_text(MAINSPRING_TIMEOUT), "time"));
    ASSERT(strstr(mainspring_status_text(-1), "unknown"));
    IS(NULL_POINTER, mainspring_engine_new(NULL));
    OK(mainspring_engine_new(&engine));
    IS(INVALID_ARGUMENT, mainspring_engine_channel(engine, (size_t)1 << 31, &sender, &receiver));
    ASSERT(sender == NULL && receiver == NULL);
    OK(mainspring_engine_channel(engine, 4, &sender, &receiver));

    IS(NULL_POINTER, mainspring_sender_send(NULL, "a", 1, 0, NULL));
    IS(NULL_POINTER, mainspring_sender_send(sender, NULL, 1, 0, NULL));
    IS(INVALID_ARGUMENT, mainspring_sender_send(sender, "a", SIZE_MAX, 0, NULL));
    IS(INVALID_ARGUMENT, mainspring_sender_stamped(sender, 0, NULL, &seq));
    IS(TIMEOUT, mainspring_receiver_recv(receiver, 0, NULL, &event));
    IS(TIMEOUT, mainspring_receiver_recv(receiver, 5, NULL, &event));

    /* Each length, on both sides of the largest one that needs no allocation. */
    char text[200];
    for (size_t len = 0; len < sizeof text; text[len] = (char)('a' + len % 26), len++) {
        OK(mainspring_sender_send(sender, text, len, MAINSPRING_FOREVER, NULL));
        IS(NULL_POINTER, mainspring_receiver_recv(receiver, 0, NULL, NULL));
        OK(mainspring_receiver_recv(receiver, MAINSPRING_FOREVER, NULL, &event));
        ASSERT(event.seq == len + 1 && event.len == len && memcmp(event.data, text, len) == 0);
    }

    OK(mainspring_engine_reached(engine, 201, &reached));
    IS(TIMEOUT, mainspring_pending_wait(reached, 0, NULL));
    OK(mainspring_sender_clone(sender, &second));
    OK(mainspring_sender_send(second, "second", 6, 0, NULL));
    OK(mainspring_sender_stamped(second, LONG, NULL, &seq));
    ASSERT(seq == 201);
    OK(finish(reached));
    OK(mainspring_engine_clock(engine, &seq));
    ASSERT(seq == 201);
    expect_message(receiver, "second");

    /* Batches of one length have ways of their own. Each batch stops at an invalid message. */
    for (size_t len = 0; len <= 128; len += 16) {
        mainspring_bytes pair[] = {{text, len}, {text + 1, len}, {NULL, len + !len}, {text, len}};
        IS(NULL_POINTER, mainspring_sender_send_batch(sender, pair, 4, MAINSPRING_FOREVER, NULL, &count));
        ASSERT(count == 2);
        for (int at = 0; at < 2; at++) {
            OK(mainspring_receiver_recv(receiver, LONG, NULL, &event));
            ASSERT(event.len == len && memcmp(event.data, text + at, len) == 0);
        }
    }

    mainspring_bytes mixed[] = {{text, 16}, {text, 3}, {text, 16}};
    OK(mainspring_sender_send_batch(sender, mixed, 3, MAINSPRING_FOREVER, NULL, NULL));
    for (int at = 0; at < 3; at++) {
        OK(mainspring_receiver_recv(receiver, LONG, NULL, &event));
        ASSERT(event.len == mixed[at].len);
    }

    mainspring_bytes messages[] = {{"a", 1}, {NULL, 0}, {text, 100}, {"b", 1}, {"c", 1}, {NULL, 1}};
    IS(NULL_POINTER, mainspring_sender_send_batch(second, messages + 5, 1, 0, NULL, &count));
    ASSERT(count == 0);
    OK(mainspring_sender_send_batch(second, messages, 3, MAINSPRING_FOREVER, NULL, &count));
    ASSERT(count == 3);
    struct batch batch = {receiver, 0};
    IS(INVALID_ARGUMENT, mainspring_receiver_recv_batch(receiver, 0, add_length, &batch, 0, NULL, NULL));
    for (size_t left = 3; left > 0; left -= count) {
        OK(mainspring_receiver_recv_batch(receiver, 8, add_length, &batch, LONG, NULL, &count));
    }
    ASSERT(batch.bytes == 101);
    IS(TIMEOUT, mainspring_receiver_recv_batch(receiver, 8, add_length, &batch, 1, NULL, &count));
    IS(TIMEOUT, mainspring_sender_send_batch(second, messages, 5, 5, NULL, &count));
    ASSERT(count == 4);

    OK(mainspring_engine_reached(engine, 1000, &reached));
    IS(LOST, mainspring_engine_close(engine));
    IS(CLOSED, finish(reached));
    IS(CLOSED, mainspring_sender_send(sender, "late", 4, 0, NULL));
    IS(CLOSED, mainspring_sender_send_batch(sender, messages, 1, MAINSPRING_FOREVER, NULL, &count));
    ASSERT(count == 0);
    OK(mainspring_engine_free(engine));
    OK(mainspring_sender_free(sender));
    OK(mainspring_sender_free(second));
    OK(mainspring_receiver_free(receiver));
    OK(mainspring_receiver_free(NULL));
}

/* ── waiters ──────────────────────────────────────────────────────────────────────────────────────────────── */

#define STREAM 20000

static void post(void *semaphore) { sem_post(semaphore); }

/* Sends from an event loop, which a callback wakes. */
static void *produce(void *sender) {
    sem_t woken;
    mainspring_waiter *waiter;
    sem_init(&woken, 0, 0);
    OK(mainspring_waiter_new_with_callback(post, &woken, &waiter));
    for (int number = 0; number < STREAM;) {
        mainspring_status status = mainspring_sender_send(sender, &number, sizeof number, 0, waiter);
        ASSERT(status == MAINSPRING_OK || status == MAINSPRING_TIMEOUT);
        status == MAINSPRING_OK ? number++ : sem_wait(&woken);
    }
    int descriptor;
    IS(INVALID_ARGUMENT, mainspring_waiter_descriptor(waiter, &descriptor));
    OK(mainspring_waiter_free(waiter));
    OK(mainspring_sender_free(sender));
    return NULL;
}

static void waiters(void) {
    mainspring_engine *engine;
    mainspring_sender *sender;
    mainspring_receiver *receiver, *idle;
    mainspring_waiter *waiter;
    mainspring_event event;
    pthread_t thread;
    int descriptor, number = 0;
    OK(mainspring_engine_new(&engine));
    OK(mainspring_engine_channel(engine, 4, &sender, &receiver));
    IS(NULL_POINTER, mainspring_waiter_new_with_callback(NULL, NULL, &waiter));
    OK(mainspring_waiter_new(&waiter));
    OK(mainspring_waiter_descriptor(waiter, &descriptor));

    /* A loop that has nothing to do is not woken. */
    IS(TIMEOUT, mainspring_receiver_recv(receiver, 0, waiter, &event));
    ASSERT(!is_readable(descriptor, 20));

    /* Neither loop loses a wake-up, also not that for the end. */
    ASSERT(pthread_create(&thread, NULL, produce, sender) == 0);
    for (mainspring_status status = MAINSPRING_TIMEOUT; status != MAINSPRING_CLOSED;) {
        ASSERT(is_readable(descriptor, LONG));
        OK(mainspring_waiter_clear(waiter));
        while ((status = mainspring_receiver_recv(receiver, 0, waiter, &event)) == MAINSPRING_OK) {
            ASSERT(event.len == sizeof number && memcmp(event.data, &number, sizeof number) == 0);
            number++;
        }
    }
    ASSERT(number == STREAM);
    pthread_join(thread, NULL);

    OK(mainspring_engine_channel(engine, 0, &sender, &idle));
    ASSERT(pthread_create(&thread, NULL, cancel, waiter) == 0);
    IS(CANCELLED, mainspring_receiver_recv(idle, MAINSPRING_FOREVER, waiter, &event));
    pthread_join(thread, NULL);
    IS(CANCELLED, mainspring_sender_send(sender, "no", 2, 0, waiter));
    OK(mainspring_waiter_free(waiter));
    OK(mainspring_sender_send(sender, "yes", 3, INT64_MAX, NULL));
    expect_message(idle, "yes");

    OK(mainspring_sender_free(sender));
    OK(mainspring_receiver_free(idle));
    OK(mainspring_receiver_free(receiver));
    OK(mainspring_engine_free(engine));
}

/* ── nodes ────────────────────────────────────────────────────────────────────────────────────────────────── */

#define SECRET "secret=0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static void nodes(void) {
    mainspring_engine *engine;
    mainspring_node *here, *there;
    mainspring_topic *out, *in;
    mainspring_sender *publisher;
    mainspring_receiver *subscriber, *undelivered, *events;
    mainspring_pending *pending;
    mainspring_event event;
    OK(mainspring_engine_new(&engine));
    IS(INVALID_ARGUMENT, mainspring_node_start(engine, LIST("nmae=a"), &here));
    ASSERT(says("there is no setting nmae"));
    IS(INVALID_ARGUMENT, mainspring_node_start(engine, LIST("secret=hush"), &here));
    ASSERT(!says("hush"));
    IS(INVALID_ARGUMENT, mainspring_node_start(engine, LIST("cert_file=a.pem"), &here));
    IS(INVALID_UTF8, mainspring_node_start(engine, LIST("name=\xff"), &here));

    char join[64] = "join=";
    size_t len;
    OK(mainspring_node_start(engine, LIST("name=here", SECRET, "listen=127.0.0.1:0"), &here));
    OK(mainspring_node_events(here, &events));
    IS(SHORT_BUFFER, mainspring_node_address(here, NULL, 0, &len));
    IS(SHORT_BUFFER, mainspring_node_address(here, join + 5, len, NULL));
    OK(mainspring_node_address(here, join + 5, len + 1, NULL));
    OK(mainspring_node_start(engine, LIST("name=there", SECRET, "listen=127.0.0.1:0", join), &there));
    OK(mainspring_receiver_recv(events, LONG, NULL, &event));
    ASSERT(strstr(event.note, "there"));

    IS(INVALID_ARGUMENT, mainspring_node_topic(here, "", &out));
    OK(mainspring_node_topic(here, "jobs", &out));
    OK(mainspring_node_topic(there, "jobs", &in));
    OK(mainspring_topic_publisher(out, &publisher));
    OK(mainspring_topic_undelivered(out, &undelivered));
    IS(TIMEOUT, mainspring_sender_send(publisher, "unheard", 7, 5, NULL));
    OK(mainspring_topic_subscribe(in, &subscriber));
    OK(mainspring_topic_subscribers(out, 1, &pending));
    OK(finish(pending));
    OK(mainspring_topic_running_subscribers(out, LONG, &pending));
    OK(finish(pending));

    /* The second message is too large: it comes back, and the subscriber has a gap in its place. */
    size_t large = 2 << 20;
    void *zeros = calloc(large, 1);
    mainspring_bytes jobs[] = {{"first", 5}, {zeros, large}, {"third", 5}};
    OK(mainspring_sender_send_batch(publisher, jobs, 3, LONG, NULL, NULL));
    free(zeros);
    expect_message(subscriber, "first");
    do {
        OK(mainspring_receiver_recv_event(subscriber, LONG, NULL, &event));
    } while (event.kind == MAINSPRING_CLOCK);
    ASSERT(event.kind == MAINSPRING_GAP && event.missing == 1 && strstr(event.note, "too large"));
    expect_message(subscriber, "third");
    IS(TIMEOUT, mainspring_receiver_recv(subscriber, 0, NULL, &event));
    uint64_t missed;
    OK(mainspring_receiver_missed(subscriber, &missed));
    ASSERT(missed == 1);
    OK(mainspring_topic_flush(out, &pending));
    IS(LOST, finish(pending));
    OK(mainspring_receiver_recv(undelivered, LONG, NULL, &event));
    ASSERT(event.len == large && strstr(event.note, "there"));

    mainspring_exchange *exchange;
    IS(INVALID_ARGUMENT, mainspring_exchange_of_node(there, LIST("home=sometimes"), &exchange));
    OK(mainspring_exchange_of_node(there, LIST("voter=there", "lease_ms=1000"), &exchange));
    OK(mainspring_exchange_settled(exchange, &pending));
    OK(finish(pending));
    OK(mainspring_exchange_free(exchange));

    OK(mainspring_node_leave(there, LONG, &pending));
    OK(finish(pending));
    OK(mainspring_node_leave(here, LONG, &pending));
    IS(LOST, finish(pending));
    IS(CLOSED, mainspring_receiver_recv(subscriber, LONG, NULL, &event));
    IS(CLOSED, mainspring_sender_send(publisher, "late", 4, LONG, NULL));
    OK(mainspring_node_free(here));
    OK(mainspring_node_free(there));
    OK(mainspring_receiver_free(subscriber));
    IS(CLOSED, mainspring_topic_subscribe(in, &subscriber));
    OK(mainspring_topic_free(out));
    OK(mainspring_topic_free(in));
    OK(mainspring_sender_free(publisher));
    OK(mainspring_receiver_free(undelivered));
    OK(mainspring_receiver_free(events));
    OK(mainspring_engine_free(engine));
}

/* ── objects ──────────────────────────────────────────────────────────────────────────────────────────────── */

#define TOKEN "0123456789abcdef"

static void expect_state(mainspring_stream *stream, const char *text, mainspring_freshness freshness) {
    mainspring_state *state;
    mainspring_state_view view;
    OK(mainspring_stream_next(stream, LONG, NULL, &state));
    OK(mainspring_state_read(state, &view));
    ASSERT(has(view.data, view.len, text) && strcmp(view.format, "JSON+plain") == 0 && view.number > 0);
    ASSERT(view.freshness == freshness && view.is_repeat == (freshness != MAINSPRING_LIVE));
    OK(mainspring_state_free(state));
}

static void expect_descriptor(mainspring_descriptor *descriptor) {
    char text[32];
    OK(mainspring_descriptor_name(descriptor, text, sizeof text, NULL));
    ASSERT(strcmp(text, "{\"id\":1}") == 0);
    IS(NULL_POINTER, mainspring_descriptor_tags(descriptor, NULL, sizeof text, NULL));
    OK(mainspring_descriptor_tags(descriptor, text, sizeof text, NULL));
    ASSERT(strcmp(text, "[\"room\"]") == 0);
    OK(mainspring_descriptor_free(descriptor));
}

static void objects(void) {
    mainspring_descriptor *object, *named;
    IS(INVALID_JSON, mainspring_descriptor_new("unquoted", NULL, &object));
    IS(INVALID_UTF8, mainspring_descriptor_new("\"\xc3\"", NULL, &object));
    IS(NULL_POINTER, mainspring_descriptor_new(NULL, NULL, &object));
    OK(mainspring_descriptor_new("{ \"id\": 1.0 }", LIST("\"room\""), &object));

    mainspring_exchange *root, *leaf;
    mainspring_listener *listener;
    mainspring_connector *connector;
    char url[64];
    OK(mainspring_exchange_new(NULL, LIST("state_max=1000"), &root));
    OK(mainspring_exchange_new(NULL, NULL, &leaf));
    IS(INVALID_ARGUMENT, mainspring_listener_new(root, "ws://0.0.0.0:0", NULL, &listener));
    OK(mainspring_listener_new(root, "ws://127.0.0.1:0", LIST("tokens=[]", "page=true"), &listener));
    OK(mainspring_listener_url(listener, url, sizeof url, NULL));
    IS(INVALID_ARGUMENT, mainspring_listener_set_tokens(listener, "{"));
    OK(mainspring_listener_set_tokens(listener, "{\"token\": \"" TOKEN "\", \"expose\": [\"room\"]}"));
    IS(INVALID_ARGUMENT, mainspring_connector_new(leaf, "http://a", NULL, &connector));
    OK(mainspring_connector_new(leaf, url, LIST("name=leaf", "token=" TOKEN), &connector));

    mainspring_observer *observer, *of_tag, *denied;
    mainspring_exposer *exposer, *standby;
    mainspring_stream *stream, *other;
    mainspring_sink *sink, *next;
    IS(INVALID_JSON, mainspring_exchange_observe_tag(root, "room", &of_tag));
    OK(mainspring_exchange_observe_tag(leaf, "\"room\"", &denied));
    IS(REFUSED, mainspring_observer_next(denied, LONG, NULL, &other));
    OK(mainspring_observer_free(denied));
    OK(mainspring_connector_status(connector));
    OK(mainspring_exchange_expose_tag(leaf, "\"room\"", 1, UINT32_MAX, &exposer));
    IS(TIMEOUT, mainspring_exposer_next(exposer, 5, NULL, &sink));
    OK(mainspring_exchange_observe_tag(root, "\"room\"", &of_tag));
    OK(mainspring_exchange_observe(root, object, &observer));
    OK(mainspring_observer_next(observer, 0, NULL, &stream));
    OK(mainspring_observer_next(of_tag, 0, NULL, &other));
    OK(mainspring_exposer_next(exposer, LONG, NULL, &sink));
    OK(mainspring_stream_descriptor(other, &named));
    expect_descriptor(named);
    OK(mainspring_sink_descriptor(sink, &named));
    expect_descriptor(named);

    /* A state wakes an event loop. */
    mainspring_waiter *waiter;
    mainspring_state *state;
    int descriptor;
    OK(mainspring_waiter_new(&waiter));
    OK(mainspring_waiter_descriptor(waiter, &descriptor));
    IS(TIMEOUT, mainspring_stream_next(stream, 0, waiter, &state));
    ASSERT(state == NULL && !is_readable(descriptor, 0));
    OK(mainspring_sink_publish(sink, "1", 1, "JSON+plain"));
    ASSERT(is_readable(descriptor, LONG));
    expect_state(stream, "1", MAINSPRING_LIVE);
    char zeros[1001] = {0};
    IS(LIMIT, mainspring_sink_publish(sink, zeros, sizeof zeros, NULL));
    IS(INVALID_ARGUMENT, mainspring_sink_unconfirmed(sink, &state));

    /* The object is handed over. */
    OK(mainspring_exchange_expose(root, object, 1, &standby));
    IS(TIMEOUT, mainspring_sink_wait_ended(sink, 0, NULL));
    OK(mainspring_exposer_set_capacity(exposer, 0));
    OK(mainspring_exposer_next(standby, LONG, NULL, &next));
    OK(mainspring_sink_publish(next, "2", 1, "JSON+plain"));
    OK(mainspring_sink_wait_ended(sink, LONG, NULL));
    IS(CLOSED, mainspring_sink_publish(sink, "3", 1, NULL));
    OK(mainspring_sink_unconfirmed(sink, &state));
    ASSERT(state == NULL);
    expect_state(stream, "2", MAINSPRING_LIVE);
    OK(mainspring_sink_free(next));
    expect_state(stream, "2", MAINSPRING_EXPOSER_LOST);

    uint64_t missed, gaps;
    OK(mainspring_observer_losses(of_tag, &missed, &gaps));
    ASSERT(missed == 0 && gaps == 0);
    OK(mainspring_observer_free(observer));
    IS(CLOSED, mainspring_stream_next(stream, LONG, NULL, &state));

    mainspring_pending *left;
    OK(mainspring_connector_leave(connector, LONG, &left));
    OK(finish(left));
    IS(UNREACHED, mainspring_connector_status(connector));
    OK(mainspring_exchange_free(root));
    OK(mainspring_exchange_free(leaf));
    OK(mainspring_connector_free(connector));
    OK(mainspring_listener_free(listener));
    OK(mainspring_waiter_free(waiter));
    OK(mainspring_observer_free(of_tag));
    OK(mainspring_exposer_free(exposer));
    OK(mainspring_exposer_free(standby));
    OK(mainspring_stream_free(stream));
    OK(mainspring_stream_free(other));
    OK(mainspring_sink_free(sink));
    OK(mainspring_descriptor_free(object));
}

int main(void) {
    channels();
    waiters();
    nodes();
    objects();
    puts("each function works");
    return 0;
}
