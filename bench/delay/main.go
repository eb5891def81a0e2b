// A TCP proxy that adds a fixed delay in each direction:
//
//	delay MICROSECONDS PORT:TARGETPORT...
//
// Written in Go because Deno's timers have millisecond resolution. Exits when stdin closes.
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"syscall"
	"time"
)

const host = "127.0.0.1:"

type chunk struct {
	bytes []byte
	due   time.Time
}

func main() {
	delay, err := time.ParseDuration(os.Args[1] + "us")
	if err != nil {
		log.Fatal(err)
	}
	for _, route := range os.Args[2:] {
		port, target, _ := strings.Cut(route, ":")
		listener, err := net.Listen("tcp", host+port)
		if err != nil {
			log.Fatal(err)
		}
		go serve(listener, host+target, delay)
	}
	fmt.Println("listening")
	io.Copy(io.Discard, os.Stdin)
}

func serve(listener net.Listener, target string, delay time.Duration) {
	for {
		near, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		far, err := net.Dial("tcp", target)
		if err != nil {
			near.Close()
			continue
		}
		go forward(near, far, delay)
		go forward(far, near, delay)
	}
}

// Keeps reading while earlier chunks wait, so that the delay does not limit bandwidth.
func forward(from, to net.Conn, delay time.Duration) {
	chunks := make(chan chunk, 1024)
	defer close(chunks)
	go deliver(chunks, to)
	buffer := make([]byte, 256*1024)
	for {
		count, err := from.Read(buffer)
		if err != nil {
			return
		}
		chunks <- chunk{append([]byte(nil), buffer[:count]...), time.Now().Add(delay)}
	}
}

func deliver(chunks <-chan chunk, to net.Conn) {
	defer to.Close()
	for next := range chunks {
		// Not time.Sleep, which also rounds up to a millisecond.
		for left := time.Until(next.due); left > 0; left = time.Until(next.due) {
			wait := syscall.NsecToTimespec(int64(left))
			syscall.Nanosleep(&wait, nil)
		}
		to.Write(next.bytes)
	}
}
