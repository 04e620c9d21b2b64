// Holder keeps mappings of every kind in a sandbox, and changes them on request.
//
//	holder serve   holds the mappings
//	holder ask     sends a JSON list of operations from standard input, and prints their results
package main

import (
	"encoding/json"
	"io"
	"net"
	"os"

	"github.com/paddock-dev/paddock/test/forks/memop"
)

const address = "@holder"

func main() {
	if os.Args[1] == "ask" {
		conn := must(net.Dial("unix", address))
		must(conn.Write(must(io.ReadAll(os.Stdin))))
		must(os.Stdout.Write(must(io.ReadAll(conn))))
		return
	}
	m := newMemory()
	listener := must(net.Listen("unix", address))
	for {
		conn := must(listener.Accept())
		var ops []memop.Op
		check(json.NewDecoder(conn).Decode(&ops))
		results := make([]uint64, len(ops))
		for i, op := range ops {
			results[i] = m.apply(op)
		}
		check(json.NewEncoder(conn).Encode(results))
		check(conn.Close())
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
