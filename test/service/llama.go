package service

import (
	"context"
	"net"
	"os"
	"strconv"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

// NewLlama starts llama.cpp's server with SmolLM2-135M-Instruct and a context of that many tokens, and returns
// its URL as soon as it listens: it may still be loading the model. It skips the test except in make test-real.
func NewLlama(tb testing.TB, contextSize int, flags ...string) (url string) {
	tb.Helper()
	tier.Integration(tb)
	if os.Getenv("TEST_REAL") == "" {
		tb.Skip("needs llama.cpp: run make test-real ONLY=llama")
	}
	model := Tool("llama", "model.gguf")
	if _, err := os.Stat(model); err != nil {
		tb.Fatal("this test needs llama.cpp and its model, which are not installed: run `scripts/setup.sh llama`")
	}
	command := func(dir string, port int) (env, args []string, err error) {
		// One thread, because llama.cpp's threads spin while they wait for each other.
		return []string{"HOME=" + dir, "OMP_NUM_THREADS=1", "MKL_NUM_THREADS=1"}, append([]string{
			Tool("llama", "bin", "llama-server"), "--model", model, "--host", "127.0.0.1", "--port", strconv.Itoa(port), "--offline",
			"--ctx-size", strconv.Itoa(contextSize), "--threads", "1", "--threads-batch", "1", "--parallel", "1", "--temp", "0", "--no-warmup",
			"--flash-attn", "off", "--cache-type-k", "f32", "--cache-type-v", "f32",
		}, flags...), nil
	}
	return "http://" + run(tb, "llama", command, func(ctx context.Context, _ string, port int) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address(port))
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
