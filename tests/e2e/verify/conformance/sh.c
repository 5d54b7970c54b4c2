/* The specs expect the output of upstream's BusyBox shell, which passes on environment variables whose
 * names are not valid shell names. Debian's BusyBox drops them, so use bash if there are any. */
#include <string.h>
#include <unistd.h>

#define NAME "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

int main(int argc, char **argv) {
  const char *shell = "/usr/bin/busybox";
  for (char **each = environ; *each; each++)
    if ((*each)[strspn(*each, NAME)] != '=') shell = "/usr/bin/bash";
  execv(shell, argv);
  return 127;
}
