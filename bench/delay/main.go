// A proxy that delivers each byte so much later, in both directions:
//
//	delay MICROSECONDS PORT:TARGETPORT...
//
// It is written in Go because the timers of Deno count whole milliseconds. It ends when its input does.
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

type piece struct {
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
	fmt.Println("listens")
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
		go carry(near, far, delay)
		go carry(far, near, delay)
	}
}

// Reads on while earlier pieces wait: a long line holds many at once.
func carry(from, to net.Conn, delay time.Duration) {
	pieces := make(chan piece, 1024)
	defer close(pieces)
	go deliver(pieces, to)
	buffer := make([]byte, 256*1024)
	for {
		count, err := from.Read(buffer)
		if err != nil {
			return
		}
		pieces <- piece{append([]byte(nil), buffer[:count]...), time.Now().Add(delay)}
	}
}

func deliver(pieces <-chan piece, to net.Conn) {
	defer to.Close()
	for one := range pieces {
		// Not time.Sleep, which also rounds up to a millisecond.
		for left := time.Until(one.due); left > 0; left = time.Until(one.due) {
			wait := syscall.NsecToTimespec(int64(left))
			syscall.Nanosleep(&wait, nil)
		}
		to.Write(one.bytes)
	}
}
