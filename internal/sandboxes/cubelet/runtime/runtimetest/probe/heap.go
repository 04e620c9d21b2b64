package main

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"strings"
)

const heapAddress = "@heap"

// heap holds memory that is filled with a word in upper case. For each connection it reads a number
// of MiB, changes so much of the memory, and responds with the checksum of all of it.
func heap(word string, mib int) error {
	held := bytes.Repeat([]byte(strings.ToUpper(word)), mib<<20/len(word))
	l, err := net.Listen("unix", heapAddress)
	if err != nil {
		return err
	}
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		if _, err := fmt.Fscanln(conn, &mib); err != nil {
			return err
		}
		for i := 0; i < mib<<20; i += os.Getpagesize() {
			held[i]++
		}
		_, err = fmt.Fprint(conn, crc32.ChecksumIEEE(held))
		if err := errors.Join(err, conn.Close()); err != nil {
			return err
		}
	}
}

// changeHeap is the client of heap.
func changeHeap(mib int) error {
	conn, err := net.Dial("unix", heapAddress)
	if err == nil {
		_, err = fmt.Fprintln(conn, mib)
	}
	if err == nil {
		_, err = io.Copy(os.Stdout, conn)
	}
	return err
}
