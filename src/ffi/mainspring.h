/* The C interface of mainspring. cbindgen writes this file; docs/c.md is the guide.
 *
 * - A function returns a status. After any other than MAINSPRING_OK, mainspring_last_error() has the cause.
 * - The library only borrows an argument, for the time of the call. A text is UTF-8, and ends with a zero.
 * - A handle that a function returns through `out` belongs to the caller, who passes it to its _free function once.
 *   After a failure, `out` is NULL. Handles may be freed in any order, but not while a call uses them.
 * - "Any threads" may use a handle at the same time. "One thread" may be another one in each call.
 * - These handles are not for two threads at the same time, and the library does not check that: sender, receiver,
 *   pending, ask, server, request, observer, exposer, stream, sink.
 * - A function with `timeout_ms` and `waiter` waits: 0 does not, and MAINSPRING_FOREVER has no limit.
 *   The waiter may be NULL. With one, another thread can end the wait, and an event loop can take it over.
 *   A wait costs least with MAINSPRING_FOREVER and no waiter.
 * - The library starts one thread for each node, connector and listener, and temporary ones for timers and name
 *   lookups. They block all signals except those of a crash, so a signal always reaches a thread of the program.
 */

#ifndef MAINSPRING_H
#define MAINSPRING_H

#include <stddef.h>
#include <stdint.h>

/* The version of this header. mainspring_version() returns that of the library. */
#define MAINSPRING_VERSION "0.3.0"
#define MAINSPRING_VERSION_MAJOR 0
#define MAINSPRING_VERSION_MINOR 3
#define MAINSPRING_VERSION_PATCH 0

/* A later library may return further values of an enum. C++ allows that only if the enum has a fixed type. */
#if defined(__cplusplus) && (__cplusplus >= 201103L || defined(_MSC_VER))
#define MAINSPRING_ENUM_BASE : int
#else
#define MAINSPRING_ENUM_BASE
#endif

/**
 * The count of a gap whose size is unknown.
 */
#define MAINSPRING_UNKNOWN 18446744073709551615ull

/**
 * A timeout without a limit. So is any other negative one.
 */
#define MAINSPRING_FOREVER -1

/**
 * The outcome of a call. Later versions may add further ones.
 */
typedef enum mainspring_status MAINSPRING_ENUM_BASE {
  /**
   * The call has succeeded.
   */
  MAINSPRING_OK = 0,
  /**
   * The time is up. The call has sent and received nothing, unless it counts a batch.
   */
  MAINSPRING_TIMEOUT = 1,
  /**
   * The waiter is cancelled.
   */
  MAINSPRING_CANCELLED = 2,
  /**
   * The handle has ended for good: its other end is gone, or its node has left, or its engine is closed.
   */
  MAINSPRING_CLOSED = 3,
  /**
   * A pointer is NULL that must not be.
   */
  MAINSPRING_NULL_POINTER = 4,
  /**
   * A text is no UTF-8.
   */
  MAINSPRING_INVALID_UTF8 = 5,
  /**
   * A text is no JSON, or cannot name an object.
   */
  MAINSPRING_INVALID_JSON = 6,
  /**
   * Another argument or a setting is wrong.
   */
  MAINSPRING_INVALID_ARGUMENT = 7,
  /**
   * The buffer is too short. The call has returned the length that it needs.
   */
  MAINSPRING_SHORT_BUFFER = 8,
  /**
   * A state, or the number of contracts or of waiting requests, is beyond its limit.
   */
  MAINSPRING_LIMIT = 9,
  /**
   * Messages, states or an answer have not arrived.
   */
  MAINSPRING_LOST = 10,
  /**
   * Another node, a server or the upstream cannot be reached.
   */
  MAINSPRING_UNREACHED = 11,
  /**
   * The upstream refuses the client or the contract.
   */
  MAINSPRING_REFUSED = 12,
  /**
   * A callback has used the handle that has called it.
   */
  MAINSPRING_BUSY = 13,
  /**
   * The system refuses an address, a file, a thread or a descriptor.
   */
  MAINSPRING_SYSTEM = 14,
  /**
   * The library has a bug. The handles of the call can only be freed.
   */
  MAINSPRING_PANIC = 15,
} mainspring_status;

/**
 * What an event is.
 */
typedef enum mainspring_event_kind MAINSPRING_ENUM_BASE {
  /**
   * A message.
   */
  MAINSPRING_MESSAGE = 0,
  /**
   * The receiver has received everything up to `seq` that was meant for it.
   */
  MAINSPRING_CLOCK = 1,
  /**
   * Messages of another node are missing at this place.
   */
  MAINSPRING_GAP = 2,
} mainspring_event_kind;

/**
 * Why a request has ended without an answer. Later versions may add further reasons.
 */
typedef enum mainspring_ask_error MAINSPRING_ENUM_BASE {
  /**
   * The node knows no server. The status is MAINSPRING_UNREACHED.
   */
  MAINSPRING_ASK_NO_SERVER = 0,
  /**
   * Too many requests wait for a server. The status is MAINSPRING_LIMIT.
   */
  MAINSPRING_ASK_BUSY = 1,
  /**
   * The node has left. The status is MAINSPRING_CLOSED.
   */
  MAINSPRING_ASK_LEFT = 2,
  /**
   * The request is too large, or the server cannot decode it. The status is MAINSPRING_INVALID_ARGUMENT.
   */
  MAINSPRING_ASK_UNDELIVERABLE = 3,
  /**
   * `within_ms` is over. The status is MAINSPRING_LOST if the request was sent, and otherwise MAINSPRING_UNREACHED.
   */
  MAINSPRING_ASK_EXPIRED = 4,
  /**
   * The server or one of the two nodes has ended. The status is MAINSPRING_LOST.
   */
  MAINSPRING_ASK_SERVER_LOST = 5,
  /**
   * The server has freed the request without an answer. The status is MAINSPRING_LOST.
   */
  MAINSPRING_ASK_UNANSWERED = 6,
  /**
   * The answer is too large, or cannot be encoded. The status is MAINSPRING_LOST.
   */
  MAINSPRING_ASK_BAD_ANSWER = 7,
} mainspring_ask_error;

/**
 * Whether the exposer of a state is still there.
 */
typedef enum mainspring_freshness MAINSPRING_ENUM_BASE {
  /**
   * The exposer is elected, and can be reached.
   */
  MAINSPRING_LIVE = 0,
  /**
   * The exposer has ended, and no other one has sent a state yet.
   */
  MAINSPRING_EXPOSER_LOST = 1,
  /**
   * The home of the cluster, or the root of the tree, cannot be reached.
   */
  MAINSPRING_HOME_LOST = 2,
  /**
   * A majority of the voters cannot be reached.
   */
  MAINSPRING_NO_QUORUM = 3,
} mainspring_freshness;

/**
 * A request that was sent, and later its answer. One thread at a time.
 */
typedef struct mainspring_ask mainspring_ask;

/**
 * Keeps an exchange connected to its upstream. It has a thread of its own. Any threads.
 */
typedef struct mainspring_connector mainspring_connector;

/**
 * Names an object: a JSON value, and a set of tags. Any threads.
 */
typedef struct mainspring_descriptor mainspring_descriptor;

/**
 * Gives the messages of all its channels and topics one order, and has the clock. Any threads.
 */
typedef struct mainspring_engine mainspring_engine;

/**
 * Hands out contracts, elects an exposer for each observed object, and carries its states to the observers.
 * Any threads.
 */
typedef struct mainspring_exchange mainspring_exchange;

/**
 * A contract that offers to expose one object, or all objects with a tag. One thread at a time.
 */
typedef struct mainspring_exposer mainspring_exposer;

/**
 * Lets clients connect to an exchange. It has a thread of its own. Any threads.
 */
typedef struct mainspring_listener mainspring_listener;

/**
 * A member of a cluster. It has a thread of its own. Any threads.
 */
typedef struct mainspring_node mainspring_node;

/**
 * A contract that observes one object, or all objects with a tag. One thread at a time.
 */
typedef struct mainspring_observer mainspring_observer;

/**
 * A result that takes time. What it waits for is under way, and goes on if the handle is freed. One thread at a time.
 */
typedef struct mainspring_pending mainspring_pending;

/**
 * Receives the messages of a channel or a topic, in the order of their sequence numbers. One thread at a time.
 */
typedef struct mainspring_receiver mainspring_receiver;

/**
 * A request that a server has received. One thread at a time, which need not be the server's.
 */
typedef struct mainspring_request mainspring_request;

/**
 * Sends bytes into a channel, or to all subscribers of a topic. Each sender has a lane of its own.
 * One thread at a time.
 */
typedef struct mainspring_sender mainspring_sender;

/**
 * Receives the requests of a service, from all nodes. One thread at a time.
 */
typedef struct mainspring_server mainspring_server;

/**
 * A service of bytes, as `mainspring ask` and `mainspring serve` use them. Any threads.
 */
typedef struct mainspring_service mainspring_service;

/**
 * Takes the states of one object from its elected exposer. One thread at a time.
 */
typedef struct mainspring_sink mainspring_sink;

/**
 * One value of an object. It stays as it is, whatever happens to its stream. Any threads.
 */
typedef struct mainspring_state mainspring_state;

/**
 * Yields the newest state of one object. One thread at a time.
 */
typedef struct mainspring_stream mainspring_stream;

/**
 * A topic of bytes, as `mainspring publish` and `mainspring subscribe` use them. Any threads.
 */
typedef struct mainspring_topic mainspring_topic;

/**
 * Ends waits from another thread, and wakes an event loop to call again. Many waits can share one. Any threads.
 */
typedef struct mainspring_waiter mainspring_waiter;

/**
 * A text in UTF-8 that ends with a zero.
 */
typedef const char *mainspring_text;

/**
 * Texts, of which the last one is NULL. The list itself may be NULL, and is empty then.
 */
typedef const char *const *mainspring_texts;

/**
 * What a receiver has got. The receiver owns `data` and `note`, until it next receives or is freed.
 */
typedef struct mainspring_event {
  enum mainspring_event_kind kind;
  /**
   * The sequence number in the receiver's engine.
   */
  uint64_t seq;
  /**
   * The bytes of a message. They have no alignment.
   */
  const void *data;
  size_t len;
  /**
   * A text for a gap, an undelivered message, or an event of a node. Otherwise NULL.
   */
  const char *note;
  /**
   * For a gap: how many messages are missing, or MAINSPRING_UNKNOWN.
   */
  uint64_t missing;
} mainspring_event;

/**
 * Bytes and their length. `data` may be NULL if `len` is 0.
 */
typedef struct mainspring_bytes {
  const void *data;
  size_t len;
} mainspring_bytes;

/**
 * What a state has. The state owns `data` and `format`.
 */
typedef struct mainspring_state_view {
  const void *data;
  size_t len;
  /**
   * The encodings of the data, the last applied last, with a plus between them: "JSON+gzip".
   */
  const char *format;
  /**
   * The version. A stream never yields a lower one after a higher one, compared in this order.
   */
  uint64_t term;
  uint64_t home;
  uint64_t number;
  enum mainspring_freshness freshness;
  /**
   * 1 if only the freshness or the version differs from the stream's state before, and otherwise 0.
   */
  uint8_t is_repeat;
} mainspring_state_view;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

/**
 * Returns the next stream: at once for an object, and for a tag one for each object. A stream that is freed comes
 * again. MAINSPRING_REFUSED says that the upstream has denied the contract. The caller owns the stream.
 * Blocks until there is one. One thread.
 */
enum mainspring_status mainspring_observer_next(const struct mainspring_observer *observer,
                                                int64_t timeout_ms,
                                                const struct mainspring_waiter *waiter,
                                                struct mainspring_stream **out);

/**
 * Returns how many ended objects a contract for a tag has missed, and how often it has lost its home or upstream. The
 * caller keeps the contract. Never blocks. One thread.
 */
enum mainspring_status mainspring_observer_losses(const struct mainspring_observer *observer,
                                                  uint64_t *missed,
                                                  uint64_t *gaps);

/**
 * Frees and withdraws a contract, or NULL. Its streams close. Never blocks. One thread.
 */
enum mainspring_status mainspring_observer_free(struct mainspring_observer *observer);

/**
 * Returns the sink of the next election. MAINSPRING_REFUSED says that the upstream has denied the contract. The caller
 * owns the sink. Blocks until the contract is elected. One thread.
 */
enum mainspring_status mainspring_exposer_next(const struct mainspring_exposer *exposer,
                                               int64_t timeout_ms,
                                               const struct mainspring_waiter *waiter,
                                               struct mainspring_sink **out);

/**
 * Changes the weight in elections. With 0, the contract hands its objects over as soon as others can take them. The
 * caller keeps the contract. Never blocks. One thread.
 */
enum mainspring_status mainspring_exposer_set_capacity(const struct mainspring_exposer *exposer, uint32_t capacity);

/**
 * Frees and withdraws a contract, or NULL. Its sinks end. Never blocks. One thread.
 */
enum mainspring_status mainspring_exposer_free(struct mainspring_exposer *exposer);

/**
 * Returns the newest state. MAINSPRING_REFUSED says that the upstream has denied the stream's contract. The caller
 * owns the state. Blocks until the state or its freshness has changed. One thread.
 */
enum mainspring_status mainspring_stream_next(const struct mainspring_stream *stream,
                                              int64_t timeout_ms,
                                              const struct mainspring_waiter *waiter,
                                              struct mainspring_state **out);

/**
 * Returns the name of the stream's object. The caller owns it. Never blocks. One thread.
 */
enum mainspring_status mainspring_stream_descriptor(const struct mainspring_stream *stream,
                                                    struct mainspring_descriptor **out);

/**
 * Frees a stream, or NULL. Never blocks. One thread.
 */
enum mainspring_status mainspring_stream_free(struct mainspring_stream *stream);

/**
 * Makes a copy of the bytes the newest state; they stay the caller's. `format` is a text such as "JSON" or
 * "JSON+gzip", or NULL. A sink that has ended returns MAINSPRING_CLOSED. Never blocks. One thread.
 */
enum mainspring_status mainspring_sink_publish(const struct mainspring_sink *sink,
                                               const void *data,
                                               size_t len,
                                               mainspring_text format);

/**
 * Returns MAINSPRING_OK once the exposer is to stop. The caller keeps the sink. Blocks until then. One thread.
 */
enum mainspring_status mainspring_sink_wait_ended(const struct mainspring_sink *sink,
                                                  int64_t timeout_ms,
                                                  const struct mainspring_waiter *waiter);

/**
 * Returns the last state of a sink that has ended, or NULL if the home is known to have accepted it. An exchange whose
 * connector is freed is its own home. The caller owns the state. Never blocks. One thread.
 */
enum mainspring_status mainspring_sink_unconfirmed(const struct mainspring_sink *sink, struct mainspring_state **out);

/**
 * Returns the name of the sink's object. The caller owns it. Never blocks. One thread.
 */
enum mainspring_status mainspring_sink_descriptor(const struct mainspring_sink *sink,
                                                  struct mainspring_descriptor **out);

/**
 * Frees a sink, or NULL. That resigns: the last state becomes stale. Never blocks. One thread.
 */
enum mainspring_status mainspring_sink_free(struct mainspring_sink *sink);

/**
 * Makes a descriptor. The name and each tag are JSON, so a string has its quotes. The caller owns it. Never blocks.
 * Any threads.
 */
enum mainspring_status mainspring_descriptor_new(mainspring_text name,
                                                 mainspring_texts tags,
                                                 struct mainspring_descriptor **out);

/**
 * Writes the name as canonical JSON into the caller's buffer. `len` gets its length without the zero, and may be NULL.
 * Never blocks. Any threads.
 */
enum mainspring_status mainspring_descriptor_name(const struct mainspring_descriptor *descriptor,
                                                  char *buffer,
                                                  size_t capacity,
                                                  size_t *len);

/**
 * Writes the tags as a JSON array into the caller's buffer. `len` gets its length without the zero, and may be NULL.
 * Never blocks. Any threads.
 */
enum mainspring_status mainspring_descriptor_tags(const struct mainspring_descriptor *descriptor,
                                                  char *buffer,
                                                  size_t capacity,
                                                  size_t *len);

/**
 * Frees a descriptor, or NULL. Never blocks. One thread.
 */
enum mainspring_status mainspring_descriptor_free(struct mainspring_descriptor *descriptor);

/**
 * Makes an engine. It has no thread: its senders and receivers do the work. The caller owns it. The first call of a
 * process may block for some milliseconds. Any threads.
 */
enum mainspring_status mainspring_engine_new(struct mainspring_engine **out);

/**
 * Makes a channel. The lane of each sender holds `capacity` messages, up to 1,048,576; 0 chooses the default. The
 * caller owns both ends. Never blocks. Any threads.
 */
enum mainspring_status mainspring_engine_channel(const struct mainspring_engine *engine,
                                                 size_t capacity,
                                                 struct mainspring_sender **sender,
                                                 struct mainspring_receiver **receiver);

/**
 * Returns the sequence number that was assigned last. The caller keeps the engine. Never blocks. Any threads.
 */
enum mainspring_status mainspring_engine_clock(const struct mainspring_engine *engine, uint64_t *out);

/**
 * Returns a result that is done when the clock has reached `seq`. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_engine_reached(const struct mainspring_engine *engine,
                                                 uint64_t seq,
                                                 struct mainspring_pending **out);

/**
 * Closes all channels and topics of the engine, which ends the waits of their senders and receivers, and those for the
 * clock. Other waits need a waiter to end them. Returns MAINSPRING_LOST if a message has not been received. The caller
 * keeps the engine. Waits for no receiver, and blocks only briefly. Any threads.
 */
enum mainspring_status mainspring_engine_close(const struct mainspring_engine *engine);

/**
 * Frees an engine, or NULL. Its channels, nodes and exchanges go on. Never blocks. One thread.
 */
enum mainspring_status mainspring_engine_free(struct mainspring_engine *engine);

/**
 * Makes an exchange for this process. Its states are in one order with the messages of `engine`; with NULL it has an
 * engine of its own. The caller owns it. Never blocks. Any threads.
 *
 * The settings have the form "key=value". The keys are state_max and linger_ms.
 */
enum mainspring_status mainspring_exchange_new(const struct mainspring_engine *engine,
                                               mainspring_texts settings,
                                               struct mainspring_exchange **out);

/**
 * Returns the exchange of a node, which spans the cluster and ends with the node. A node has one, with the settings of
 * the first call. The caller owns the handle. Never blocks. Any threads.
 *
 * The settings have the form "key=value". The keys are state_max, linger_ms, contracts_max, home (always, if_alone or
 * never), voter (once for each name) and lease_ms (3000 by default). In a later call, a setting that differs from the
 * one in force is an invalid argument.
 */
enum mainspring_status mainspring_exchange_of_node(const struct mainspring_node *node,
                                                   mainspring_texts settings,
                                                   struct mainspring_exchange **out);

/**
 * Makes a contract that observes one object. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_exchange_observe(const struct mainspring_exchange *exchange,
                                                   const struct mainspring_descriptor *object,
                                                   struct mainspring_observer **out);

/**
 * Makes a contract that observes all objects with a tag, which is JSON. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_exchange_observe_tag(const struct mainspring_exchange *exchange,
                                                       mainspring_text tag,
                                                       struct mainspring_observer **out);

/**
 * Makes a contract that offers to expose one object. `capacity` is its weight in elections, usually 1. The caller owns
 * it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_exchange_expose(const struct mainspring_exchange *exchange,
                                                  const struct mainspring_descriptor *object,
                                                  uint32_t capacity,
                                                  struct mainspring_exposer **out);

/**
 * Makes a contract that offers to expose all objects with a tag, which is JSON. `capacity` is its weight in elections,
 * usually 1. It has at most `limit` sinks at once; UINT32_MAX is no limit. The caller owns it. Never blocks. Any
 * threads.
 */
enum mainspring_status mainspring_exchange_expose_tag(const struct mainspring_exchange *exchange,
                                                      mainspring_text tag,
                                                      uint32_t capacity,
                                                      uint32_t limit,
                                                      struct mainspring_exposer **out);

/**
 * Returns a result that is done when the home or the root has answered the contracts that there are now. The caller
 * owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_exchange_settled(const struct mainspring_exchange *exchange,
                                                   struct mainspring_pending **out);

/**
 * Frees an exchange, or NULL. Its contracts, connector and listeners go on. Never blocks. One thread.
 */
enum mainspring_status mainspring_exchange_free(struct mainspring_exchange *exchange);

/**
 * Starts a node. The caller owns it. Blocks for its files, and up to two seconds for a host name. Any threads.
 *
 * The settings have the form "key=value". Without any, the nodes of one user on one machine find each other. The keys
 * are name, cluster, listen, advertise, join (once for each address), secret, cert_file, key_file, ca_file, state_dir,
 * subscriptions_max, unhandled_max, cut_timeout_ms and idle_timeout_ms.
 */
enum mainspring_status mainspring_node_start(const struct mainspring_engine *engine,
                                             mainspring_texts settings,
                                             struct mainspring_node **out);

/**
 * Writes the address at which other nodes join this one into the caller's buffer. `len` gets its length without the
 * zero, and may be NULL. Never blocks. Any threads.
 */
enum mainspring_status mainspring_node_address(const struct mainspring_node *node,
                                               char *buffer,
                                               size_t capacity,
                                               size_t *len);

/**
 * Replaces the secrets of a node. The text has one secret, or the old and the new one with white space between them.
 * After a failure, the node keeps what it had. Never blocks. Any threads.
 *
 * A connection goes on if the two nodes still have a secret in common. Any other one is closed within ten seconds.
 */
enum mainspring_status mainspring_node_set_secrets(const struct mainspring_node *node, mainspring_text secrets);

/**
 * Reads the node's cert_file, key_file and ca_file again. Returns MAINSPRING_INVALID_ARGUMENT if it has none, or
 * cannot use them; the node then keeps what it had. Blocks for the files. Any threads.
 *
 * A connection goes on if the other node has a certificate that is valid now. Any other one is closed within ten
 * seconds.
 */
enum mainspring_status mainspring_node_reload_certificates(const struct mainspring_node *node);

/**
 * Makes a receiver whose messages report members, connections and refusals, in their `note`. The caller owns it.
 * Never blocks. Any threads.
 */
enum mainspring_status mainspring_node_events(const struct mainspring_node *node, struct mainspring_receiver **out);

/**
 * Opens a topic. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_node_topic(const struct mainspring_node *node,
                                             mainspring_text name,
                                             struct mainspring_topic **out);

/**
 * Opens a topic with settings. The caller owns it. Never blocks. Any threads.
 *
 * The settings have the form "key=value", and must not differ from those of an open topic. The keys are schema,
 * message_max, capacity, capacity_bytes, and temporary (true or false). A publisher's node also takes require_pool
 * (once for each name), linger_ms, job_timeout_ms, redeliver, slow (wait, skip or remove), patience_ms, retain and
 * retain_bytes.
 */
enum mainspring_status mainspring_node_topic_with(const struct mainspring_node *node,
                                                  mainspring_text name,
                                                  mainspring_texts settings,
                                                  struct mainspring_topic **out);

/**
 * Begins to leave the cluster. The subscribers get `within_ms` for what was sent. The result is MAINSPRING_LOST if a
 * message of this node was ever undelivered, or a last state has not arrived. The caller owns the result. Never
 * blocks. Any threads.
 */
enum mainspring_status mainspring_node_leave(const struct mainspring_node *node,
                                             uint64_t within_ms,
                                             struct mainspring_pending **out);

/**
 * Frees a node, or NULL. Its topics close. Blocks until its thread has ended. One thread.
 *
 * A node that has not left first waits while other nodes handle its messages: five seconds at most, or one second
 * without progress. Only `mainspring_node_leave` says whether a message was lost.
 */
enum mainspring_status mainspring_node_free(struct mainspring_node *node);

/**
 * Frees a node, or NULL, without waiting for its messages. Blocks until its thread has ended. One thread.
 */
enum mainspring_status mainspring_node_abort(struct mainspring_node *node);

/**
 * Makes a sender to all subscribers. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_topic_publisher(const struct mainspring_topic *topic, struct mainspring_sender **out);

/**
 * Makes a receiver of all that is sent to the topic from now on. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_topic_subscribe(const struct mainspring_topic *topic,
                                                  struct mainspring_receiver **out);

/**
 * Makes a subscriber with settings, such as a worker of a pool. The caller owns it. Never blocks. Any threads.
 *
 * The settings have the form "key=value". The keys are pool, id, prefetch (only with a pool), retained (true or
 * false; only without a pool), and stage (true or false).
 *
 * By default, a message counts as handled when the receiver is asked for the next one, or when the handler of a batch
 * has returned for it. With stage=true, it counts as handled only at `mainspring_receiver_handled`. Such a worker gets
 * no more than its prefetch from each publisher's node until then, so declare a batch before a wait without a limit.
 */
enum mainspring_status mainspring_topic_subscribe_with(const struct mainspring_topic *topic,
                                                       mainspring_texts settings,
                                                       struct mainspring_receiver **out);

/**
 * Makes a receiver of the messages that a subscriber on another node may not have handled, from now on. The `note` of
 * each has that node and the reason. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_topic_undelivered(const struct mainspring_topic *topic,
                                                    struct mainspring_receiver **out);

/**
 * Returns a result that is done when the topic has `count` subscribers. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_topic_subscribers(const struct mainspring_topic *topic,
                                                    size_t count,
                                                    struct mainspring_pending **out);

/**
 * Returns a result that is done when the topic has the subscribers of all running nodes. It is MAINSPRING_UNREACHED
 * if a node has not answered in `within_ms`. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_topic_running_subscribers(const struct mainspring_topic *topic,
                                                            uint64_t within_ms,
                                                            struct mainspring_pending **out);

/**
 * Returns a result that is done when each message so far is handled or undelivered. The caller owns it. Never blocks.
 * Any threads.
 *
 * The result is MAINSPRING_LOST if a message was undelivered since the last flush.
 */
enum mainspring_status mainspring_topic_flush(const struct mainspring_topic *topic, struct mainspring_pending **out);

/**
 * Forgets a pool without a worker, so that the jobs which it misses are no longer undelivered. Does nothing if there
 * is no such pool. The caller keeps the topic and the name. Never blocks. Any threads.
 */
enum mainspring_status mainspring_topic_forget_pool(const struct mainspring_topic *topic, mainspring_text name);

/**
 * Frees a topic, or NULL. Its senders and receivers go on. Never blocks. One thread.
 */
enum mainspring_status mainspring_topic_free(struct mainspring_topic *topic);

/**
 * Returns the status of the operation, and the same one in each later call. The caller keeps the handle. Blocks until
 * the operation is done. One thread.
 */
enum mainspring_status mainspring_pending_wait(const struct mainspring_pending *pending,
                                               int64_t timeout_ms,
                                               const struct mainspring_waiter *waiter);

/**
 * Frees a pending result, or NULL. Never blocks. One thread.
 */
enum mainspring_status mainspring_pending_free(struct mainspring_pending *pending);

/**
 * Receives the next message, which the receiver owns. Blocks until there is one. One thread.
 *
 * The call skips gaps. A message of another node counts as handled when the receiver is asked for the next one,
 * or at `mainspring_receiver_handled`. With the setting stage=true, only the latter counts.
 */
enum mainspring_status mainspring_receiver_recv(const struct mainspring_receiver *receiver,
                                                int64_t timeout_ms,
                                                const struct mainspring_waiter *waiter,
                                                struct mainspring_event *out);

/**
 * Receives the next message, gap, or move of the clock, which the receiver owns. Blocks until there is one. One
 * thread.
 */
enum mainspring_status mainspring_receiver_recv_event(const struct mainspring_receiver *receiver,
                                                      int64_t timeout_ms,
                                                      const struct mainspring_waiter *waiter,
                                                      struct mainspring_event *out);

/**
 * Passes up to `max` messages to `handler`, without a copy. The receiver owns each, and lends it for that call.
 * `count` gets how many there were, and may be NULL. Blocks until there is the first one. One thread.
 *
 * `handler` runs on the calling thread. It may send, and must not throw, jump out, or free this receiver.
 *
 * A message counts as handled when `handler` has returned for it, so a crash after that loses it. To write a batch
 * after the call, take `mainspring_receiver_collect`.
 */
enum mainspring_status mainspring_receiver_recv_batch(const struct mainspring_receiver *receiver,
                                                      size_t max,
                                                      void (*handler)(void *context,
                                                                      const struct mainspring_event *message),
                                                      void *context,
                                                      int64_t timeout_ms,
                                                      const struct mainspring_waiter *waiter,
                                                      size_t *count);

/**
 * Receives up to `max` messages: `messages` gets an array of `count` events. The receiver owns them until it next
 * receives. Blocks until there is the first one. One thread.
 *
 * The messages count as handled when the receiver is asked again, or at `mainspring_receiver_handled`. So a pool
 * repeats the batch of a worker that crashes while it writes them.
 */
enum mainspring_status mainspring_receiver_collect(const struct mainspring_receiver *receiver,
                                                   size_t max,
                                                   int64_t timeout_ms,
                                                   const struct mainspring_waiter *waiter,
                                                   const struct mainspring_event **messages,
                                                   size_t *count);

/**
 * Returns how many messages the receiver has missed. A gap of unknown size counts as one. The caller keeps the
 * receiver. Never blocks. One thread.
 */
enum mainspring_status mainspring_receiver_missed(const struct mainspring_receiver *receiver, uint64_t *out);

/**
 * Declares that all messages so far are handled, and receives none. That finishes the job of a worker. The receiver
 * keeps its last message, which stays valid. Never blocks. One thread.
 *
 * With the setting stage=true, no other call makes a message count as handled. This one covers the messages of all
 * earlier calls, except for jobs that were given back.
 */
enum mainspring_status mainspring_receiver_handled(const struct mainspring_receiver *receiver);

/**
 * Returns how often a pool has repeated the last message: 0 at its first delivery. That is unknown after a batch. The
 * caller keeps the receiver. Never blocks. One thread.
 */
enum mainspring_status mainspring_receiver_repeats(const struct mainspring_receiver *receiver, uint32_t *out);

/**
 * Gives a job back to its pool, which repeats it at once. `seq` is that of the job's event. Returns
 * MAINSPRING_INVALID_ARGUMENT if the job is handled or given back already, or its publisher has gone. The caller keeps
 * the receiver. Never blocks. One thread.
 *
 * A job is repeated twice by default, and is undelivered after that. The handler of a batch cannot use its
 * receiver. So a worker that gives jobs back receives them one by one, or has the setting stage=true and gives them
 * back after the batch.
 */
enum mainspring_status mainspring_receiver_give_back(const struct mainspring_receiver *receiver, uint64_t seq);

/**
 * Returns a result that is done when all known nodes have this subscriber or worker. It is MAINSPRING_UNREACHED if a
 * node has not answered in `within_ms`. The caller owns it. Never blocks. One thread.
 */
enum mainspring_status mainspring_receiver_attached(const struct mainspring_receiver *receiver,
                                                    uint64_t within_ms,
                                                    struct mainspring_pending **out);

/**
 * Begins to end a subscriber or a worker in order. Receive until MAINSPRING_CLOSED, and only then wait for the result,
 * which is MAINSPRING_LOST if a message is unhandled. The caller owns the result. Never blocks. One thread.
 *
 * With the setting stage=true, MAINSPRING_CLOSED comes only when all messages are handled. So call
 * `mainspring_receiver_handled` before each wait without a limit.
 */
enum mainspring_status mainspring_receiver_drain(const struct mainspring_receiver *receiver,
                                                 struct mainspring_pending **out);

/**
 * Frees a receiver, or NULL. What it has not handled of another node is undelivered there. Never blocks. One thread.
 */
enum mainspring_status mainspring_receiver_free(struct mainspring_receiver *receiver);

/**
 * Sends a copy of the bytes, which stay the caller's. Blocks while the lane is full, and for a topic while there is no
 * subscriber. One thread.
 *
 * On a node that has just started, the call also waits for the running subscribers, for 3 s after the start at most.
 * With a timeout of 3 s or less it may miss them: they get a gap then, or the node's leave fails.
 *
 * A channel stores a message of up to 64 bytes in its lane, and a longer one in the sender's arena of 1 MiB.
 */
enum mainspring_status mainspring_sender_send(const struct mainspring_sender *sender,
                                              const void *data,
                                              size_t len,
                                              int64_t timeout_ms,
                                              const struct mainspring_waiter *waiter);

/**
 * Sends a copy of the bytes to all subscribers of a topic, and in each pool to the worker that the key selects. The
 * key and the bytes stay the caller's. Blocks as `mainspring_sender_send` does. One thread.
 *
 * A key selects the same worker as in the commands, and as a slice of bytes in Rust. A Rust `str` is another key. A
 * worker with the setting id keeps its keys over a restart.
 */
enum mainspring_status mainspring_sender_send_keyed(const struct mainspring_sender *sender,
                                                    const void *key,
                                                    size_t key_len,
                                                    const void *data,
                                                    size_t len,
                                                    int64_t timeout_ms,
                                                    const struct mainspring_waiter *waiter);

/**
 * Sends copies of `count` messages in their order, which stay the caller's. `sent` gets how many were sent, also after
 * a failure, and may be NULL. The batch stops at an invalid message. Blocks as a single send does; the timeout is for
 * all. One thread.
 *
 * Into a channel, with MAINSPRING_FOREVER and without a waiter, the messages are published together, which is faster.
 */
enum mainspring_status mainspring_sender_send_batch(const struct mainspring_sender *sender,
                                                    const struct mainspring_bytes *messages,
                                                    size_t count,
                                                    int64_t timeout_ms,
                                                    const struct mainspring_waiter *waiter,
                                                    size_t *sent);

/**
 * Returns `len` bytes, up to 1 GiB, into which the caller writes a message in place. `mainspring_sender_commit` sends
 * it. The sender keeps the bytes. They may hold its earlier messages, and are valid until it next claims, commits,
 * sends or is freed. A claim that is not committed costs nothing. Never blocks. One thread.
 */
enum mainspring_status mainspring_sender_claim(const struct mainspring_sender *sender, size_t len, void **out);

/**
 * Sends the first `len` bytes of the last claim. The caller must not write to them any more. After MAINSPRING_TIMEOUT
 * or MAINSPRING_CANCELLED the sender keeps the message, and the same call tries again. Blocks as
 * `mainspring_sender_send` does. One thread.
 */
enum mainspring_status mainspring_sender_commit(const struct mainspring_sender *sender,
                                                size_t len,
                                                int64_t timeout_ms,
                                                const struct mainspring_waiter *waiter);

/**
 * Returns the sequence number of the last message into a channel. The caller keeps the sender. Blocks until that
 * message has its number. One thread.
 */
enum mainspring_status mainspring_sender_stamped(const struct mainspring_sender *sender,
                                                 int64_t timeout_ms,
                                                 const struct mainspring_waiter *waiter,
                                                 uint64_t *out);

/**
 * Makes another sender to the same channel or topic, for another thread. The caller owns it. Never blocks. One thread.
 */
enum mainspring_status mainspring_sender_clone(const struct mainspring_sender *sender, struct mainspring_sender **out);

/**
 * Frees a sender, or NULL. Its messages are still delivered, and a channel closes with its last sender. Never blocks.
 * One thread.
 */
enum mainspring_status mainspring_sender_free(struct mainspring_sender *sender);

/**
 * Opens a service. The caller owns it. Never blocks. Any threads.
 *
 * The settings have the form "key=value", and must not differ from those of an open service. The keys are schema,
 * message_max, capacity, capacity_bytes, and temporary (true or false).
 */
enum mainspring_status mainspring_node_service(const struct mainspring_node *node,
                                               mainspring_text name,
                                               mainspring_texts settings,
                                               struct mainspring_service **out);

/**
 * Returns a result that is done when the service has `count` servers. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_service_servers(const struct mainspring_service *service,
                                                  size_t count,
                                                  struct mainspring_pending **out);

/**
 * Returns a result that is done when the service has the servers of all running nodes. It is MAINSPRING_UNREACHED if
 * a node has not answered in `within_ms`. The caller owns it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_service_running_servers(const struct mainspring_service *service,
                                                          uint64_t within_ms,
                                                          struct mainspring_pending **out);

/**
 * Sends a copy of the bytes to the server that holds the fewest requests. The request is abandoned after `within_ms`,
 * which may be MAINSPRING_FOREVER. `mainspring_ask_wait` has the outcome, also if there is no server. The caller owns
 * the ask. Never blocks. Any threads.
 */
enum mainspring_status mainspring_service_ask(const struct mainspring_service *service,
                                              const void *data,
                                              size_t len,
                                              int64_t within_ms,
                                              struct mainspring_ask **out);

/**
 * Sends a copy of the bytes to the server that the key selects. The request is abandoned after `within_ms`, which may
 * be MAINSPRING_FOREVER. `mainspring_ask_wait` has the outcome. The caller owns the ask. Never blocks. Any threads.
 */
enum mainspring_status mainspring_service_ask_keyed(const struct mainspring_service *service,
                                                    const void *key,
                                                    size_t key_len,
                                                    const void *data,
                                                    size_t len,
                                                    int64_t within_ms,
                                                    struct mainspring_ask **out);

/**
 * Makes a server. The caller owns it. Never blocks. Any threads.
 *
 * The settings have the form "key=value". The keys are id and prefetch.
 */
enum mainspring_status mainspring_service_serve(const struct mainspring_service *service,
                                                mainspring_texts settings,
                                                struct mainspring_server **out);

/**
 * Frees a service, or NULL. Its asks and servers go on. Never blocks. One thread.
 */
enum mainspring_status mainspring_service_free(struct mainspring_service *service);

/**
 * Returns the answer, which lives as long as the ask. Blocks until the request has ended. One thread.
 *
 * After MAINSPRING_TIMEOUT or MAINSPRING_CANCELLED the request is still open. Once it has ended, each call returns the
 * same. A request that has failed with MAINSPRING_LOST may have run; with another status it has not.
 */
enum mainspring_status mainspring_ask_wait(const struct mainspring_ask *ask,
                                           int64_t timeout_ms,
                                           const struct mainspring_waiter *waiter,
                                           struct mainspring_bytes *out);

/**
 * Returns why a request has failed, after `mainspring_ask_wait` has reported that. The caller keeps the ask. Never
 * blocks. One thread.
 */
enum mainspring_status mainspring_ask_failure(const struct mainspring_ask *ask, enum mainspring_ask_error *out);

/**
 * Frees an ask, or NULL. That abandons a request that is still open. Never blocks. One thread.
 */
enum mainspring_status mainspring_ask_free(struct mainspring_ask *ask);

/**
 * Returns the next request, which counts against the prefetch until it is answered or freed. The caller owns it.
 * Blocks until there is one. One thread.
 */
enum mainspring_status mainspring_server_next(const struct mainspring_server *server,
                                              int64_t timeout_ms,
                                              const struct mainspring_waiter *waiter,
                                              struct mainspring_request **out);

/**
 * Returns a result that is done when all known nodes have this server. It is MAINSPRING_UNREACHED if a node has not
 * answered in `within_ms`. The caller owns it. Never blocks. One thread.
 */
enum mainspring_status mainspring_server_attached(const struct mainspring_server *server,
                                                  uint64_t within_ms,
                                                  struct mainspring_pending **out);

/**
 * Begins to end a server in order. Answer its requests until MAINSPRING_CLOSED, and only then wait for the result,
 * which is MAINSPRING_LOST if a request is unfinished. The caller owns the result. Never blocks. One thread.
 */
enum mainspring_status mainspring_server_drain(const struct mainspring_server *server, struct mainspring_pending **out);

/**
 * Frees a server, or NULL. Its unanswered requests fail at their askers. Never blocks. One thread.
 */
enum mainspring_status mainspring_server_free(struct mainspring_server *server);

/**
 * Returns the bytes of a request. The request owns them until it is freed. Never blocks. One thread.
 */
enum mainspring_status mainspring_request_read(const struct mainspring_request *request, struct mainspring_bytes *out);

/**
 * Sends a copy of the bytes as the answer, once. Returns MAINSPRING_CLOSED if the request is known to be abandoned.
 * The caller keeps the request, and still frees it. Never blocks. One thread.
 */
enum mainspring_status mainspring_request_reply(const struct mainspring_request *request, const void *data, size_t len);

/**
 * Returns MAINSPRING_OK once the asker no longer waits for the answer. The caller keeps the request. Blocks until
 * then. One thread.
 */
enum mainspring_status mainspring_request_wait_abandoned(const struct mainspring_request *request,
                                                         int64_t timeout_ms,
                                                         const struct mainspring_waiter *waiter);

/**
 * Frees a request, or NULL. Without an answer, it fails at its asker. Never blocks. One thread.
 */
enum mainspring_status mainspring_request_free(struct mainspring_request *request);

/**
 * Returns what a state has, which lives as long as the state. Never blocks. Any threads.
 */
enum mainspring_status mainspring_state_read(const struct mainspring_state *state, struct mainspring_state_view *out);

/**
 * Frees a state, or NULL. Never blocks. One thread.
 */
enum mainspring_status mainspring_state_free(struct mainspring_state *state);

/**
 * Returns the text of a status, which lives as long as the library. Never blocks. Any threads.
 */
const char *mainspring_status_text(int status);

/**
 * Returns the cause of this thread's last failure, which lives until its next one. Never blocks. Any threads.
 */
const char *mainspring_last_error(void);

/**
 * Returns the version of the library, which lives as long as the library. Never blocks. Any threads.
 */
const char *mainspring_version(void);

/**
 * Makes a waiter with a descriptor. The caller owns it. Never blocks. Any threads.
 *
 * After a call with this waiter has returned MAINSPRING_TIMEOUT, the descriptor becomes readable when the same call
 * may succeed. That holds until the next call that sends, receives or waits with the same handle.
 */
enum mainspring_status mainspring_waiter_new(struct mainspring_waiter **out);

/**
 * Makes a waiter that calls `wake` where another one makes its descriptor readable. The caller owns it. Never blocks.
 * Any threads.
 *
 * `wake` runs on any thread, also within a call of this library. It must not block, throw, or call this library.
 * `context` has to live until the waiter is freed.
 */
enum mainspring_status mainspring_waiter_new_with_callback(void (*wake)(void *context),
                                                           void *context,
                                                           struct mainspring_waiter **out);

/**
 * Returns the descriptor, for `poll` or `epoll`. The waiter owns it, and closes it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_waiter_descriptor(const struct mainspring_waiter *waiter, int *out);

/**
 * Makes the descriptor unreadable again. An event loop calls this before it repeats its calls. The caller keeps the
 * waiter. Never blocks. Any threads.
 */
enum mainspring_status mainspring_waiter_clear(const struct mainspring_waiter *waiter);

/**
 * Ends all calls with this waiter, now and later, with MAINSPRING_CANCELLED. It wakes the event loop, too. The caller
 * keeps the waiter. Never blocks. Any threads, but no signal handler.
 *
 * A thread whose call has ended this way may free the waiter, even if this function has not returned yet.
 */
enum mainspring_status mainspring_waiter_cancel(const struct mainspring_waiter *waiter);

/**
 * Frees a waiter, or NULL. Blocks until a callback that runs has returned; none runs later. One thread.
 */
enum mainspring_status mainspring_waiter_free(struct mainspring_waiter *waiter);

/**
 * Begins to connect to a router at ws://host:port or wss://host:port, which need not be there yet. The caller owns the
 * connector. Blocks only to read the system's certificates. Any threads.
 *
 * The settings have the form "key=value". The keys are name, token, trust (certificates as PEM text), and plain_token
 * (true lets ws:// send the token to another machine).
 */
enum mainspring_status mainspring_connector_new(const struct mainspring_exchange *exchange,
                                                mainspring_text url,
                                                mainspring_texts settings,
                                                struct mainspring_connector **out);

/**
 * Returns MAINSPRING_OK while there is a connection, and otherwise MAINSPRING_UNREACHED or MAINSPRING_REFUSED. The
 * connector tries again after both. The caller keeps it. Never blocks. Any threads.
 */
enum mainspring_status mainspring_connector_status(const struct mainspring_connector *connector);

/**
 * Ends the sinks of the exchange, sends their last states, and ends the exchange. The result is MAINSPRING_LOST if the
 * root has not accepted them in `within_ms`. The caller owns the result. Never blocks. Any threads.
 */
enum mainspring_status mainspring_connector_leave(const struct mainspring_connector *connector,
                                                  uint64_t within_ms,
                                                  struct mainspring_pending **out);

/**
 * Frees a connector, or NULL. Its exchange elects by itself again. Blocks until the upstream has the close, for two
 * seconds at most. One thread.
 */
enum mainspring_status mainspring_connector_free(struct mainspring_connector *connector);

/**
 * Listens at ws://host:port or wss://host:port. That needs tokens or the setting open, unless the address is of the
 * loopback, and the exchange neither belongs to a node nor has a token for its upstream. The caller owns the
 * listener. Blocks to look a host name up. Any threads.
 *
 * The settings have the form "key=value". The keys are tokens (the text of a router's file), open (observe or all),
 * allow_origin, allow_host, tls_cert and tls_key (PEM text), clients_max, contracts_max, memory_max (bytes),
 * idle_timeout_ms, and page and show_clients (true or false).
 */
enum mainspring_status mainspring_listener_new(const struct mainspring_exchange *exchange,
                                               mainspring_text url,
                                               mainspring_texts settings,
                                               struct mainspring_listener **out);

/**
 * Writes the URL, with the port that is bound, into the caller's buffer. `len` gets its length without the zero, and
 * may be NULL. Never blocks. Any threads.
 */
enum mainspring_status mainspring_listener_url(const struct mainspring_listener *listener,
                                               char *buffer,
                                               size_t capacity,
                                               size_t *len);

/**
 * Replaces the tokens by those in the text of a router's file, which stays the caller's. A client whose rights have
 * changed loses its connection. Never blocks. Any threads.
 */
enum mainspring_status mainspring_listener_set_tokens(const struct mainspring_listener *listener,
                                                      mainspring_text tokens);

/**
 * Frees a listener and its port, or NULL. Blocks until the clients have the close, for two seconds at most. One
 * thread.
 */
enum mainspring_status mainspring_listener_free(struct mainspring_listener *listener);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* MAINSPRING_H */
