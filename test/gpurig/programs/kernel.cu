// Without an argument, prints a checksum of what a kernel computes. With a number of seconds, runs the kernel until the
// program is that old, and prints the median of its times in milliseconds, as the card measures them.
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <numeric>
#include <vector>

static void check(cudaError_t status) {
	if (status != cudaSuccess) {
		std::fprintf(stderr, "%s\n", cudaGetErrorString(status));
		std::exit(1);
	}
}

__global__ void scramble(unsigned *out) {
	unsigned at = blockIdx.x * blockDim.x + threadIdx.x, x = at;
	for (int i = 0; i < 4000; i++) x = (x ^ x >> 13) * 2654435761u + 1;
	out[at] = x;
}

int main(int argc, char **argv) {
	auto end = std::chrono::steady_clock::now() + std::chrono::duration<double>(argc > 1 ? std::atof(argv[1]) : 0);
	std::vector<unsigned> values(1 << 20);
	std::vector<float> times;
	unsigned *onCard;
	cudaEvent_t before, after;
	check(cudaMalloc(&onCard, values.size() * sizeof(unsigned)));
	check(cudaEventCreate(&before));
	check(cudaEventCreate(&after));
	do {
		check(cudaEventRecord(before));
		scramble<<<values.size() / 256, 256>>>(onCard);
		check(cudaGetLastError());
		check(cudaEventRecord(after));
		check(cudaEventSynchronize(after));
		check(cudaEventElapsedTime(&times.emplace_back(), before, after));
	} while (std::chrono::steady_clock::now() < end);
	check(cudaMemcpy(values.data(), onCard, values.size() * sizeof(unsigned), cudaMemcpyDeviceToHost));
	std::sort(times.begin(), times.end());
	if (argc > 1) {
		std::printf("%f\n", times[times.size() / 2]);
	} else {
		std::printf("checksum %u\n", std::accumulate(values.begin(), values.end(), 0u));
	}
}
