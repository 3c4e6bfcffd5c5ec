/* The header of commit 2d60ea02, without its comments and its version.
 * tests/header.rs checks that mainspring.h keeps all of it. */
#ifndef MAINSPRING_H
#define MAINSPRING_H
#include <stddef.h>
#include <stdint.h>
#if defined(__cplusplus) && (__cplusplus >= 201103L || defined(_MSC_VER))
#define MAINSPRING_ENUM_BASE : int
#else
#define MAINSPRING_ENUM_BASE
#endif
#define MAINSPRING_UNKNOWN 18446744073709551615ull
#define MAINSPRING_FOREVER -1
typedef enum mainspring_status MAINSPRING_ENUM_BASE {
  MAINSPRING_OK = 0,
  MAINSPRING_TIMEOUT = 1,
  MAINSPRING_CANCELLED = 2,
  MAINSPRING_CLOSED = 3,
  MAINSPRING_NULL_POINTER = 4,
  MAINSPRING_INVALID_UTF8 = 5,
  MAINSPRING_INVALID_JSON = 6,
  MAINSPRING_INVALID_ARGUMENT = 7,
  MAINSPRING_SHORT_BUFFER = 8,
  MAINSPRING_LIMIT = 9,
  MAINSPRING_LOST = 10,
  MAINSPRING_UNREACHED = 11,
  MAINSPRING_REFUSED = 12,
  MAINSPRING_BUSY = 13,
  MAINSPRING_SYSTEM = 14,
  MAINSPRING_PANIC = 15,
} mainspring_status;
typedef enum mainspring_event_kind MAINSPRING_ENUM_BASE {
  MAINSPRING_MESSAGE = 0,
  MAINSPRING_CLOCK = 1,
  MAINSPRING_GAP = 2,
} mainspring_event_kind;
typedef enum mainspring_ask_error MAINSPRING_ENUM_BASE {
  MAINSPRING_ASK_NO_SERVER = 0,
  MAINSPRING_ASK_BUSY = 1,
  MAINSPRING_ASK_LEFT = 2,
  MAINSPRING_ASK_UNDELIVERABLE = 3,
  MAINSPRING_ASK_EXPIRED = 4,
  MAINSPRING_ASK_SERVER_LOST = 5,
  MAINSPRING_ASK_UNANSWERED = 6,
  MAINSPRING_ASK_BAD_ANSWER = 7,
} mainspring_ask_error;
typedef enum mainspring_freshness MAINSPRING_ENUM_BASE {
  MAINSPRING_LIVE = 0,
  MAINSPRING_EXPOSER_LOST = 1,
  MAINSPRING_HOME_LOST = 2,
  MAINSPRING_NO_QUORUM = 3,
} mainspring_freshness;
typedef struct mainspring_ask mainspring_ask;
typedef struct mainspring_connector mainspring_connector;
typedef struct mainspring_descriptor mainspring_descriptor;
typedef struct mainspring_engine mainspring_engine;
typedef struct mainspring_exchange mainspring_exchange;
typedef struct mainspring_exposer mainspring_exposer;
typedef struct mainspring_listener mainspring_listener;
typedef struct mainspring_node mainspring_node;
typedef struct mainspring_observer mainspring_observer;
typedef struct mainspring_pending mainspring_pending;
typedef struct mainspring_receiver mainspring_receiver;
typedef struct mainspring_request mainspring_request;
typedef struct mainspring_sender mainspring_sender;
typedef struct mainspring_server mainspring_server;
typedef struct mainspring_service mainspring_service;
typedef struct mainspring_sink mainspring_sink;
typedef struct mainspring_state mainspring_state;
typedef struct mainspring_stream mainspring_stream;
typedef struct mainspring_topic mainspring_topic;
typedef struct mainspring_waiter mainspring_waiter;
typedef const char *mainspring_text;
typedef const char *const *mainspring_texts;
typedef struct mainspring_event {
  enum mainspring_event_kind kind;
  uint64_t seq;
  const void *data;
  size_t len;
  const char *note;
  uint64_t missing;
} mainspring_event;
typedef struct mainspring_bytes {
  const void *data;
  size_t len;
} mainspring_bytes;
typedef struct mainspring_state_view {
  const void *data;
  size_t len;
  const char *format;
  uint64_t term;
  uint64_t home;
  uint64_t number;
  enum mainspring_freshness freshness;
  uint8_t is_repeat;
} mainspring_state_view;
#ifdef __cplusplus
extern "C" {
#endif // __cplusplus
enum mainspring_status mainspring_observer_next(const struct mainspring_observer *observer,
                                                int64_t timeout_ms,
                                                const struct mainspring_waiter *waiter,
                                                struct mainspring_stream **out);
enum mainspring_status mainspring_observer_losses(const struct mainspring_observer *observer,
                                                  uint64_t *missed,
                                                  uint64_t *gaps);
enum mainspring_status mainspring_observer_free(struct mainspring_observer *observer);
enum mainspring_status mainspring_exposer_next(const struct mainspring_exposer *exposer,
                                               int64_t timeout_ms,
                                               const struct mainspring_waiter *waiter,
                                               struct mainspring_sink **out);
enum mainspring_status mainspring_exposer_set_capacity(const struct mainspring_exposer *exposer, uint32_t capacity);
enum mainspring_status mainspring_exposer_free(struct mainspring_exposer *exposer);
enum mainspring_status mainspring_stream_next(const struct mainspring_stream *stream,
                                              int64_t timeout_ms,
                                              const struct mainspring_waiter *waiter,
                                              struct mainspring_state **out);
enum mainspring_status mainspring_stream_descriptor(const struct mainspring_stream *stream,
                                                    struct mainspring_descriptor **out);
enum mainspring_status mainspring_stream_free(struct mainspring_stream *stream);
enum mainspring_status mainspring_sink_publish(const struct mainspring_sink *sink,
                                               const void *data,
                                               size_t len,
                                               mainspring_text format);
enum mainspring_status mainspring_sink_wait_ended(const struct mainspring_sink *sink,
                                                  int64_t timeout_ms,
                                                  const struct mainspring_waiter *waiter);
enum mainspring_status mainspring_sink_unconfirmed(const struct mainspring_sink *sink, struct mainspring_state **out);
enum mainspring_status mainspring_sink_descriptor(const struct mainspring_sink *sink,
                                                  struct mainspring_descriptor **out);
enum mainspring_status mainspring_sink_free(struct mainspring_sink *sink);
enum mainspring_status mainspring_descriptor_new(mainspring_text name,
                                                 mainspring_texts tags,
                                                 struct mainspring_descriptor **out);
enum mainspring_status mainspring_descriptor_name(const struct mainspring_descriptor *descriptor,
                                                  char *buffer,
                                                  size_t capacity,
                                                  size_t *len);
enum mainspring_status mainspring_descriptor_tags(const struct mainspring_descriptor *descriptor,
                                                  char *buffer,
                                                  size_t capacity,
                                                  size_t *len);
enum mainspring_status mainspring_descriptor_free(struct mainspring_descriptor *descriptor);
enum mainspring_status mainspring_engine_new(struct mainspring_engine **out);
enum mainspring_status mainspring_engine_channel(const struct mainspring_engine *engine,
                                                 size_t capacity,
                                                 struct mainspring_sender **sender,
                                                 struct mainspring_receiver **receiver);
enum mainspring_status mainspring_engine_clock(const struct mainspring_engine *engine, uint64_t *out);
enum mainspring_status mainspring_engine_reached(const struct mainspring_engine *engine,
                                                 uint64_t seq,
                                                 struct mainspring_pending **out);
enum mainspring_status mainspring_engine_close(const struct mainspring_engine *engine);
enum mainspring_status mainspring_engine_free(struct mainspring_engine *engine);
enum mainspring_status mainspring_exchange_new(const struct mainspring_engine *engine,
                                               mainspring_texts settings,
                                               struct mainspring_exchange **out);
enum mainspring_status mainspring_exchange_of_node(const struct mainspring_node *node,
                                                   mainspring_texts settings,
                                                   struct mainspring_exchange **out);
enum mainspring_status mainspring_exchange_observe(const struct mainspring_exchange *exchange,
                                                   const struct mainspring_descriptor *object,
                                                   struct mainspring_observer **out);
enum mainspring_status mainspring_exchange_observe_tag(const struct mainspring_exchange *exchange,
                                                       mainspring_text tag,
                                                       struct mainspring_observer **out);
enum mainspring_status mainspring_exchange_expose(const struct mainspring_exchange *exchange,
                                                  const struct mainspring_descriptor *object,
                                                  uint32_t capacity,
                                                  struct mainspring_exposer **out);
enum mainspring_status mainspring_exchange_expose_tag(const struct mainspring_exchange *exchange,
                                                      mainspring_text tag,
                                                      uint32_t capacity,
                                                      uint32_t limit,
                                                      struct mainspring_exposer **out);
enum mainspring_status mainspring_exchange_settled(const struct mainspring_exchange *exchange,
                                                   struct mainspring_pending **out);
enum mainspring_status mainspring_exchange_free(struct mainspring_exchange *exchange);
enum mainspring_status mainspring_node_start(const struct mainspring_engine *engine,
                                             mainspring_texts settings,
                                             struct mainspring_node **out);
enum mainspring_status mainspring_node_address(const struct mainspring_node *node,
                                               char *buffer,
                                               size_t capacity,
                                               size_t *len);
enum mainspring_status mainspring_node_set_secrets(const struct mainspring_node *node, mainspring_text secrets);
enum mainspring_status mainspring_node_reload_certificates(const struct mainspring_node *node);
enum mainspring_status mainspring_node_events(const struct mainspring_node *node, struct mainspring_receiver **out);
enum mainspring_status mainspring_node_topic(const struct mainspring_node *node,
                                             mainspring_text name,
                                             struct mainspring_topic **out);
enum mainspring_status mainspring_node_topic_with(const struct mainspring_node *node,
                                                  mainspring_text name,
                                                  mainspring_texts settings,
                                                  struct mainspring_topic **out);
enum mainspring_status mainspring_node_leave(const struct mainspring_node *node,
                                             uint64_t within_ms,
                                             struct mainspring_pending **out);
enum mainspring_status mainspring_node_free(struct mainspring_node *node);
enum mainspring_status mainspring_node_abort(struct mainspring_node *node);
enum mainspring_status mainspring_topic_publisher(const struct mainspring_topic *topic, struct mainspring_sender **out);
enum mainspring_status mainspring_topic_subscribe(const struct mainspring_topic *topic,
                                                  struct mainspring_receiver **out);
enum mainspring_status mainspring_topic_subscribe_with(const struct mainspring_topic *topic,
                                                       mainspring_texts settings,
                                                       struct mainspring_receiver **out);
enum mainspring_status mainspring_topic_undelivered(const struct mainspring_topic *topic,
                                                    struct mainspring_receiver **out);
enum mainspring_status mainspring_topic_subscribers(const struct mainspring_topic *topic,
                                                    size_t count,
                                                    struct mainspring_pending **out);
enum mainspring_status mainspring_topic_running_subscribers(const struct mainspring_topic *topic,
                                                            uint64_t within_ms,
                                                            struct mainspring_pending **out);
enum mainspring_status mainspring_topic_flush(const struct mainspring_topic *topic, struct mainspring_pending **out);
enum mainspring_status mainspring_topic_forget_pool(const struct mainspring_topic *topic, mainspring_text name);
enum mainspring_status mainspring_topic_free(struct mainspring_topic *topic);
enum mainspring_status mainspring_pending_wait(const struct mainspring_pending *pending,
                                               int64_t timeout_ms,
                                               const struct mainspring_waiter *waiter);
enum mainspring_status mainspring_pending_free(struct mainspring_pending *pending);
enum mainspring_status mainspring_receiver_recv(const struct mainspring_receiver *receiver,
                                                int64_t timeout_ms,
                                                const struct mainspring_waiter *waiter,
                                                struct mainspring_event *out);
enum mainspring_status mainspring_receiver_recv_event(const struct mainspring_receiver *receiver,
                                                      int64_t timeout_ms,
                                                      const struct mainspring_waiter *waiter,
                                                      struct mainspring_event *out);
enum mainspring_status mainspring_receiver_recv_batch(const struct mainspring_receiver *receiver,
                                                      size_t max,
                                                      void (*handler)(void *context,
                                                                      const struct mainspring_event *message),
                                                      void *context,
                                                      int64_t timeout_ms,
                                                      const struct mainspring_waiter *waiter,
                                                      size_t *count);
enum mainspring_status mainspring_receiver_collect(const struct mainspring_receiver *receiver,
                                                   size_t max,
                                                   int64_t timeout_ms,
                                                   const struct mainspring_waiter *waiter,
                                                   const struct mainspring_event **messages,
                                                   size_t *count);
enum mainspring_status mainspring_receiver_missed(const struct mainspring_receiver *receiver, uint64_t *out);
enum mainspring_status mainspring_receiver_handled(const struct mainspring_receiver *receiver);
enum mainspring_status mainspring_receiver_repeats(const struct mainspring_receiver *receiver, uint32_t *out);
enum mainspring_status mainspring_receiver_give_back(const struct mainspring_receiver *receiver, uint64_t seq);
enum mainspring_status mainspring_receiver_attached(const struct mainspring_receiver *receiver,
                                                    uint64_t within_ms,
                                                    struct mainspring_pending **out);
enum mainspring_status mainspring_receiver_drain(const struct mainspring_receiver *receiver,
                                                 struct mainspring_pending **out);
enum mainspring_status mainspring_receiver_free(struct mainspring_receiver *receiver);
enum mainspring_status mainspring_sender_send(const struct mainspring_sender *sender,
                                              const void *data,
                                              size_t len,
                                              int64_t timeout_ms,
                                              const struct mainspring_waiter *waiter);
enum mainspring_status mainspring_sender_send_keyed(const struct mainspring_sender *sender,
                                                    const void *key,
                                                    size_t key_len,
                                                    const void *data,
                                                    size_t len,
                                                    int64_t timeout_ms,
                                                    const struct mainspring_waiter *waiter);
enum mainspring_status mainspring_sender_send_batch(const struct mainspring_sender *sender,
                                                    const struct mainspring_bytes *messages,
                                                    size_t count,
                                                    int64_t timeout_ms,
                                                    const struct mainspring_waiter *waiter,
                                                    size_t *sent);
enum mainspring_status mainspring_sender_claim(const struct mainspring_sender *sender, size_t len, void **out);
enum mainspring_status mainspring_sender_commit(const struct mainspring_sender *sender,
                                                size_t len,
                                                int64_t timeout_ms,
                                                const struct mainspring_waiter *waiter);
enum mainspring_status mainspring_sender_stamped(const struct mainspring_sender *sender,
                                                 int64_t timeout_ms,
                                                 const struct mainspring_waiter *waiter,
                                                 uint64_t *out);
enum mainspring_status mainspring_sender_clone(const struct mainspring_sender *sender, struct mainspring_sender **out);
enum mainspring_status mainspring_sender_free(struct mainspring_sender *sender);
enum mainspring_status mainspring_node_service(const struct mainspring_node *node,
                                               mainspring_text name,
                                               mainspring_texts settings,
                                               struct mainspring_service **out);
enum mainspring_status mainspring_service_servers(const struct mainspring_service *service,
                                                  size_t count,
                                                  struct mainspring_pending **out);
enum mainspring_status mainspring_service_running_servers(const struct mainspring_service *service,
                                                          uint64_t within_ms,
                                                          struct mainspring_pending **out);
enum mainspring_status mainspring_service_ask(const struct mainspring_service *service,
                                              const void *data,
                                              size_t len,
                                              int64_t within_ms,
                                              struct mainspring_ask **out);
enum mainspring_status mainspring_service_ask_keyed(const struct mainspring_service *service,
                                                    const void *key,
                                                    size_t key_len,
                                                    const void *data,
                                                    size_t len,
                                                    int64_t within_ms,
                                                    struct mainspring_ask **out);
enum mainspring_status mainspring_service_serve(const struct mainspring_service *service,
                                                mainspring_texts settings,
                                                struct mainspring_server **out);
enum mainspring_status mainspring_service_free(struct mainspring_service *service);
enum mainspring_status mainspring_ask_wait(const struct mainspring_ask *ask,
                                           int64_t timeout_ms,
                                           const struct mainspring_waiter *waiter,
                                           struct mainspring_bytes *out);
enum mainspring_status mainspring_ask_failure(const struct mainspring_ask *ask, enum mainspring_ask_error *out);
enum mainspring_status mainspring_ask_free(struct mainspring_ask *ask);
enum mainspring_status mainspring_server_next(const struct mainspring_server *server,
                                              int64_t timeout_ms,
                                              const struct mainspring_waiter *waiter,
                                              struct mainspring_request **out);
enum mainspring_status mainspring_server_attached(const struct mainspring_server *server,
                                                  uint64_t within_ms,
                                                  struct mainspring_pending **out);
enum mainspring_status mainspring_server_drain(const struct mainspring_server *server, struct mainspring_pending **out);
enum mainspring_status mainspring_server_free(struct mainspring_server *server);
enum mainspring_status mainspring_request_read(const struct mainspring_request *request, struct mainspring_bytes *out);
enum mainspring_status mainspring_request_reply(const struct mainspring_request *request, const void *data, size_t len);
enum mainspring_status mainspring_request_wait_abandoned(const struct mainspring_request *request,
                                                         int64_t timeout_ms,
                                                         const struct mainspring_waiter *waiter);
enum mainspring_status mainspring_request_free(struct mainspring_request *request);
enum mainspring_status mainspring_state_read(const struct mainspring_state *state, struct mainspring_state_view *out);
enum mainspring_status mainspring_state_free(struct mainspring_state *state);
const char *mainspring_status_text(int status);
const char *mainspring_last_error(void);
const char *mainspring_version(void);
enum mainspring_status mainspring_waiter_new(struct mainspring_waiter **out);
enum mainspring_status mainspring_waiter_new_with_callback(void (*wake)(void *context),
                                                           void *context,
                                                           struct mainspring_waiter **out);
enum mainspring_status mainspring_waiter_descriptor(const struct mainspring_waiter *waiter, int *out);
enum mainspring_status mainspring_waiter_clear(const struct mainspring_waiter *waiter);
enum mainspring_status mainspring_waiter_cancel(const struct mainspring_waiter *waiter);
enum mainspring_status mainspring_waiter_free(struct mainspring_waiter *waiter);
enum mainspring_status mainspring_connector_new(const struct mainspring_exchange *exchange,
                                                mainspring_text url,
                                                mainspring_texts settings,
                                                struct mainspring_connector **out);
enum mainspring_status mainspring_connector_status(const struct mainspring_connector *connector);
enum mainspring_status mainspring_connector_leave(const struct mainspring_connector *connector,
                                                  uint64_t within_ms,
                                                  struct mainspring_pending **out);
enum mainspring_status mainspring_connector_free(struct mainspring_connector *connector);
enum mainspring_status mainspring_listener_new(const struct mainspring_exchange *exchange,
                                               mainspring_text url,
                                               mainspring_texts settings,
                                               struct mainspring_listener **out);
enum mainspring_status mainspring_listener_url(const struct mainspring_listener *listener,
                                               char *buffer,
                                               size_t capacity,
                                               size_t *len);
enum mainspring_status mainspring_listener_set_tokens(const struct mainspring_listener *listener,
                                                      mainspring_text tokens);
enum mainspring_status mainspring_listener_free(struct mainspring_listener *listener);
#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus
#endif
