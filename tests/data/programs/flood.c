/* Sends each new line or datagram to all addresses among its arguments. It never flushes. */
#include <arpa/inet.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int main(int count, char **peers) {
    static char seen[1 << 16];
    struct sockaddr_in address = {AF_INET, htons(7000)};
    int udp = socket(AF_INET, SOCK_DGRAM, 0);
    bind(udp, (void *)&address, sizeof address);
    struct pollfd sources[] = {{0, POLLIN}, {udp, POLLIN}};
    while (poll(sources, 2, -1) > 0) {
        char id[99] = "";
        int size = read(sources[0].revents ? 0 : udp, id, sizeof id - 1);
        if (strstr(seen, id))
            continue;
        strcat(seen, id);
        printf("got %s", id);
        for (int peer = 1; peer < count; peer++) {
            inet_pton(AF_INET, peers[peer], &address.sin_addr);
            sendto(udp, id, size, 0, (void *)&address, sizeof address);
        }
    }
}
