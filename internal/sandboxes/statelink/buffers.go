package statelink

import (
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
)

// gRPC's default pool has no size between 32 KiB and 1 MiB, and clears a whole buffer for each message.
// Its codec's pool can be replaced only for the whole process, and only at this time.
func init() {
	const k = 1 << 10
	experimental.SetDefaultBufferPool(mem.NewTieredBufferPool(256, 4*k, 16*k, 32*k, 72*k, 128*k, 192*k, 264*k, 384*k, 512*k, 768*k, 1032*k))
}
