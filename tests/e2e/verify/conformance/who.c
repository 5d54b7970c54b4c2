/* Prints the effective user ID. The binary is setuid root, which no_new_privs must neutralize. */
#include <stdio.h>
#include <unistd.h>

int main(void) { printf("Effective uid: %d\n", geteuid()); }
