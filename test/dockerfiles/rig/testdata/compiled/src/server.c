#include <stdio.h>
#include <unistd.h>

int main(void) {
	printf("version %d\n", VERSION);
	fflush(stdout);
	for (;;) pause();
}
