// Producers with librdkafka. ../external.go defines the arguments, input and output.
#include <endian.h>
#include <err.h>
#include <librdkafka/rdkafka.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static char **args, values[8 << 20];
static size_t length;

static long now(void) {
    struct timespec time;
    clock_gettime(CLOCK_REALTIME, &time);
    return time.tv_sec * 1000000000 + time.tv_nsec;
}

static void report(rd_kafka_t *client, const rd_kafka_message_t *record, void *unused) {
    fwrite(&(uint64_t){htobe64(record->err ? -1 : now() - (long)record->_private)}, 8, 1, stdout);
}

static void *poll_reports(void *client) {
    for (;;) rd_kafka_poll(client, 1000);
}

static void *write_records(void *client) {
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, args[1], NULL);
    long size = atol(args[5]), interval = atol(args[6]), key_size = strcmp(args[7], "true") ? 0 : 8;
    for (long due = now() + random() % (interval + 1);; due += interval) {
        long time = now(), key = random();
        if (!interval) due = time;
        if (due > time) usleep((due - time) / 1000);
        char value[size];
        memcpy(value, values + key % (length - size), size);
        memcpy(value, &(uint64_t){htobe64(due)}, 8);
        if (rd_kafka_produce(topic, RD_KAFKA_PARTITION_UA, RD_KAFKA_MSG_F_COPY | RD_KAFKA_MSG_F_BLOCK, value, size,
                             key_size ? &key : NULL, key_size, (void *)due))
            errx(1, "cannot write a record: %s", rd_kafka_err2str(rd_kafka_last_error()));
    }
}

int main(int count, char **command) {
    args = command + 1;
    length = fread(values, 1, sizeof values, stdin);
    char error[256], *settings[] = {
        "bootstrap.servers", args[0], "compression.type", args[2], "linger.ms", args[3],
        "enable.idempotence", "true", "socket.nagle.disable", "true", "queue.buffering.max.kbytes", "32768", NULL};
    for (int i = 0; i < atoi(args[4]); i++) {
        rd_kafka_conf_t *config = rd_kafka_conf_new();
        rd_kafka_conf_set_dr_msg_cb(config, report);
        for (char **pair = settings; *pair; pair += 2)
            if (rd_kafka_conf_set(config, pair[0], pair[1], error, sizeof error)) errx(1, "%s", error);
        rd_kafka_t *client = rd_kafka_new(RD_KAFKA_PRODUCER, config, error, sizeof error);
        if (!client) errx(1, "%s", error);
        pthread_t thread;
        if (pthread_create(&thread, NULL, poll_reports, client) || pthread_create(&thread, NULL, write_records, client))
            errx(1, "cannot start a thread");
    }
    while (fflush(stdout) == 0) usleep(10000);
    _exit(1);
}
