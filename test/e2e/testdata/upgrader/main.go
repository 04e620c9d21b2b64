// Command upgrader accepts a WebSocket upgrade on the given address and then echoes bytes.
package main

import (
	"bufio"
	"io"
	"log"
	"net"
	"net/textproto"
	"os"
)

func main() {
	l, err := net.Listen("tcp", os.Args[1])
	for err == nil {
		var conn net.Conn
		if conn, err = l.Accept(); err == nil {
			go func() { log.Print(serve(conn)) }()
		}
	}
	log.Fatal(err)
}

func serve(conn net.Conn) error {
	defer conn.Close()
	from := textproto.NewReader(bufio.NewReader(conn))
	if _, err := from.ReadLine(); err != nil {
		return err
	}
	if header, err := from.ReadMIMEHeader(); err != nil || header.Get("Upgrade") != "websocket" {
		return err
	}
	if _, err := io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"); err != nil {
		return err
	}
	_, err := io.Copy(conn, from.R)
	return err
}
