/* Sends its arguments to `mainspring subscribe greetings`, and fails unless they were handled. */

#include <mainspring.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void check(mainspring_status status) {
    if (status == MAINSPRING_OK) return;
    fprintf(stderr, "error: %s\n", mainspring_last_error());
    exit(1);
}

int main(int count, char **words) {
    mainspring_engine *engine;
    mainspring_node *node;
    mainspring_topic *topic;
    mainspring_sender *publisher;
    const char *settings[] = {"name=greeter", NULL};
    check(mainspring_engine_new(&engine));
    check(mainspring_node_start(engine, settings, &node));
    check(mainspring_node_topic(node, "greetings", &topic));
    check(mainspring_topic_publisher(topic, &publisher));

    for (int at = 1; at < count; at++) {
        /* The first one waits for a subscriber, up to a minute. */
        check(mainspring_sender_send(publisher, words[at], strlen(words[at]), 60000, NULL));
    }

    mainspring_pending *left;
    check(mainspring_node_leave(node, 30000, &left));
    check(mainspring_pending_wait(left, MAINSPRING_FOREVER, NULL));

    mainspring_pending_free(left);
    mainspring_sender_free(publisher);
    mainspring_topic_free(topic);
    mainspring_node_free(node);
    mainspring_engine_free(engine);
    return 0;
}
