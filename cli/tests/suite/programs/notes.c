/* Keeps notes in a file: PUT /notes/7 with a number, GET /notes/7. One connection at a time, plain sockets.
   notes PORT FILE [unsynced] */

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define NOTES 1000

static int notes[NOTES];

/* Reads what is there, and cuts off a line that was never finished. The name of a new file is synced with its folder. */
static int open_notes(const char *path) {
    int file = open(path, O_RDWR | O_CREAT, 0644);
    int folder = open(dirname(strdup(path)), O_RDONLY | O_DIRECTORY);
    if (file < 0 || folder < 0 || fsync(folder) != 0) exit(3);
    close(folder);
    FILE *lines = fdopen(dup(file), "r");
    char line[64];
    long whole = 0;
    int id, number, end;
    while (fgets(line, sizeof line, lines)) {
        end = 0;
        if (sscanf(line, "%d %d;%n", &id, &number, &end) != 2 || end == 0 || line[end] != '\n') break;
        if (id >= 0 && id < NOTES) notes[id] = number;
        whole = ftell(lines);
    }
    fclose(lines);
    if (ftruncate(file, whole) != 0 || lseek(file, 0, SEEK_END) < 0) exit(3);
    return file;
}

static int answer(int client, int file, int synced) {
    char request[4096], reply[256], body[32] = "", line[64];
    int length = 0, wanted = 0, id = -1;
    char *content = NULL;
    while (length < (int)sizeof request - 1) {
        int read_now = recv(client, request + length, sizeof request - 1 - length, 0);
        if (read_now <= 0) return -1;
        length += read_now;
        request[length] = 0;
        if (!content && (content = strstr(request, "\r\n\r\n"))) {
            char *header = strcasestr(request, "content-length:");
            content += 4;
            wanted = header ? atoi(header + 15) : 0;
        }
        if (content && request + length - content >= wanted) break;
    }
    const char *status = "404 Not Found";
    if (sscanf(request, "PUT /notes/%d", &id) == 1 && id >= 0 && id < NOTES) {
        int size = snprintf(line, sizeof line, "%d %d;\n", id, atoi(content));
        if (write(file, line, size) != size || (synced && fsync(file) != 0)) exit(4);
        notes[id] = atoi(content);
        status = "201 Created";
    } else if (sscanf(request, "GET /notes/%d", &id) == 1 && id >= 0 && id < NOTES && notes[id]) {
        snprintf(body, sizeof body, "%d", notes[id]);
        status = "200 OK";
    }
    int size = snprintf(reply, sizeof reply, "HTTP/1.1 %s\r\nContent-Length: %zu\r\nConnection: close\r\n\r\n%s", status,
                        strlen(body), body);
    return send(client, reply, size, MSG_NOSIGNAL);
}

int main(int count, char **arguments) {
    if (count < 3) return 2;
    int synced = count < 4, yes = 1;
    int file = open_notes(arguments[2]);
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = { .sin_family = AF_INET, .sin_port = htons(atoi(arguments[1])) };
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0 || listen(listener, 16) != 0) {
        perror("cannot listen");
        return 1;
    }
    for (;;) {
        int client = accept(listener, NULL, NULL);
        if (client < 0) continue;
        answer(client, file, synced);
        close(client);
    }
}
