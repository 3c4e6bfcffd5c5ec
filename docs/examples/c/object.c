/* Offers an object through the router at its argument, until the last observer has gone. */

#include <mainspring.h>
#include <stdio.h>
#include <stdlib.h>

static void check(mainspring_status status) {
    if (status == MAINSPRING_OK) return;
    fprintf(stderr, "error: %s\n", mainspring_last_error());
    exit(1);
}

int main(int count, char **words) {
    mainspring_exchange *exchange;
    mainspring_connector *upstream;
    check(mainspring_exchange_new(NULL, NULL, &exchange));
    check(mainspring_connector_new(exchange, count > 1 ? words[1] : "ws://127.0.0.1:3001", NULL, &upstream));

    mainspring_descriptor *temperature;
    mainspring_exposer *offer;
    const char *tags[] = {"\"room\"", NULL};
    check(mainspring_descriptor_new("\"temperature\"", tags, &temperature));
    check(mainspring_exchange_expose(exchange, temperature, 1, &offer));

    mainspring_sink *sink;
    check(mainspring_exposer_next(offer, 60000, NULL, &sink)); /* once there is an observer */
    check(mainspring_sink_publish(sink, "21.5", 4, "JSON"));
    check(mainspring_sink_wait_ended(sink, MAINSPRING_FOREVER, NULL));

    mainspring_sink_free(sink);
    mainspring_exposer_free(offer);
    mainspring_descriptor_free(temperature);
    mainspring_connector_free(upstream);
    mainspring_exchange_free(exchange);
    return 0;
}
