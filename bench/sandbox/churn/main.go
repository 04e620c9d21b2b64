// Command churn holds random memory and files in a sandbox, and changes a hundredth of them on request.
//
//	churn serve MEMORY FILES FILE-SIZE PIECE-SIZE   sizes are in bytes
//	churn change                                    overwrites random pieces
//	churn memory, churn files                       reads all of it, and prints its checksum
package main

import (
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

const address = "@churn"

func main() {
	if os.Args[1] != "serve" {
		conn := must(net.Dial("unix", address))
		must(fmt.Fprintln(conn, os.Args[1]))
		var sum uint32
		must(fmt.Fscanln(conn, &sum))
		fmt.Println(sum)
		return
	}
	arg := func(i int) int { return must(strconv.Atoi(os.Args[i])) }
	listener := must(net.Listen("unix", address))
	s := state{
		memory: must(syscall.Mmap(-1, 0, arg(2), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON)),
		files:  arg(3), buffer: make([]byte, arg(4)), piece: arg(5), random: rand.NewChaCha8([32]byte{}),
	}
	s.fill()
	for {
		conn := must(listener.Accept())
		var request string
		must(fmt.Fscanln(conn, &request))
		must(fmt.Fprintln(conn, s.handle(request)))
		check(conn.Close())
	}
}

type state struct {
	memory       []byte
	buffer       []byte // as large as a file
	files, piece int
	random       *rand.ChaCha8
}

func name(file int) string { return fmt.Sprintf("/files/%d/%d", file/100, file) }

func (s state) fill() {
	must(s.random.Read(s.memory))
	for n := range s.files {
		if n%100 == 0 {
			check(os.MkdirAll(filepath.Dir(name(n)), 0o755))
		}
		must(s.random.Read(s.buffer))
		check(os.WriteFile(name(n), s.buffer, 0o600))
	}
}

func (s state) handle(request string) (sum uint32) {
	switch request {
	case "change":
		s.change()
	case "memory":
		sum = crc32.ChecksumIEEE(s.memory)
	case "files":
		for n := range s.files {
			f := must(os.Open(name(n)))
			must(io.ReadFull(f, s.buffer))
			check(f.Close())
			sum = crc32.Update(sum, crc32.IEEETable, s.buffer)
		}
	default:
		panic("unknown request " + request)
	}
	return sum
}

func (s state) change() {
	for at := range s.offsets(len(s.memory), s.piece) {
		must(s.random.Read(s.memory[at : at+s.piece]))
	}
	size := len(s.buffer)
	piece := s.buffer[:min(s.piece, size)]
	for at := range s.offsets(s.files*size, len(piece)) {
		must(s.random.Read(piece))
		f := must(os.OpenFile(name(at/size), os.O_WRONLY, 0))
		must(f.WriteAt(piece, int64(at%size)))
		check(f.Close())
	}
}

// offsets chooses a hundredth of the pieces in total bytes, rounded up.
func (s state) offsets(total, piece int) map[int]bool {
	chosen, r := map[int]bool{}, rand.New(s.random)
	for pieces := total / piece; len(chosen)*100 < pieces; {
		chosen[r.IntN(pieces)*piece] = true
	}
	return chosen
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
