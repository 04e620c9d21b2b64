// Command report reads the output of `go test -json`, and prints each package as soon as it has
// finished. For a package that fails, it prints what go test would have printed without -json.
// When nothing has finished for a while, it names what is still running.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"time"
)

// longestSilence is how long the report stays quiet while tests run.
const longestSilence = 20 * time.Second

func main() {
	packages := flag.Int("packages", 0, "the number of packages that are tested")
	timesPath := flag.String("times", os.DevNull, "append the seconds of each package and test to this `file`")
	flag.Parse()
	times, err := os.OpenFile(*timesPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		log.Fatal(err)
	}
	// After Ctrl-C, go test still reports the tests that it has interrupted, and then closes its output.
	signal.Ignore(os.Interrupt)

	r := newReport(os.Stdout, times, *packages)
	lines := readLines(os.Stdin)
	ticks := time.Tick(time.Second)
	for {
		select {
		case line, ok := <-lines:
			if !ok {
				fmt.Println(r.summary())
				return // the status of go test says whether the tests have passed
			}
			r.add(line)
		case <-ticks:
			if time.Since(r.printedAt) >= longestSilence {
				r.printRunning()
			}
		}
	}
}

// readLines sends each line of the input, however long it is, and closes the channel at the input's end.
func readLines(input io.Reader) <-chan []byte {
	lines := make(chan []byte)
	go func() {
		defer close(lines)
		reader := bufio.NewReader(input)
		for {
			line, err := reader.ReadBytes('\n')
			if len(line) > 0 {
				lines <- line
			}
			if err != nil {
				return
			}
		}
	}()
	return lines
}
