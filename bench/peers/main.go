// Writes to NATS JetStream or ZooKeeper as `drafty bench` does to drafty: so many loops over four connections, each of which
// sends its next write when it has the answer to the last. Prints the writes a second.
package main

import (
	"flag"
	"fmt"
	"log"
	"math/rand"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/samuel/go-zookeeper/zk"
)

const (
	connections = 4
	// Java needs so long to compile what it runs.
	warmUp     = 10 * time.Second
	startLimit = 60 * time.Second
)

type put func(key string, value []byte) error

var systems = map[string]func(address string) (put, error){"nats": openNats, "zookeeper": openZooKeeper}

func main() {
	system := flag.String("system", "nats", "nats or zookeeper")
	address := flag.String("address", "", "host and port of a node")
	inflight := flag.Int("inflight", 256, "writes under way at once")
	seconds := flag.Float64("seconds", 3, "how long is measured")
	keys := flag.Int("keys", 1000, "how many keys there are")
	valueBytes := flag.Int("value-bytes", 256, "the size of a value")
	flag.Parse()

	var clients [connections]put
	for i := range clients {
		clients[i] = whenReady(*system, *address)
	}
	value := make([]byte, *valueBytes)
	var done atomic.Int64
	for i := 0; i < *inflight; i++ {
		go func(write put) {
			for {
				if err := write(fmt.Sprintf("bench-%08d", rand.Intn(*keys)), value); err != nil {
					log.Fatal(err)
				}
				done.Add(1)
			}
		}(clients[i%connections])
	}
	time.Sleep(warmUp)
	before, began := done.Load(), time.Now()
	time.Sleep(time.Duration(*seconds * float64(time.Second)))
	fmt.Println(float64(done.Load()-before) / time.Since(began).Seconds())
}

// A client, as soon as the nodes take a write.
func whenReady(system, address string) put {
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		write, err := systems[system](address)
		if err == nil {
			err = write("first", nil)
		}
		if err == nil {
			return write
		}
		if time.Since(began) > startLimit {
			log.Fatal(err)
		}
	}
}

func openNats(address string) (put, error) {
	connection, err := nats.Connect(address)
	if err != nil {
		return nil, err
	}
	stream, err := connection.JetStream()
	if err != nil {
		return nil, err
	}
	bucket, err := stream.CreateKeyValue(&nats.KeyValueConfig{Bucket: "bench", Replicas: 3, Storage: nats.FileStorage})
	return func(key string, value []byte) error {
		_, err := bucket.Put(key, value)
		return err
	}, err
}

func openZooKeeper(address string) (put, error) {
	connection, _, err := zk.Connect([]string{address}, 30*time.Second)
	return func(key string, value []byte) error {
		_, err := connection.Set("/"+key, value, -1)
		if err == zk.ErrNoNode {
			_, err = connection.Create("/"+key, value, 0, zk.WorldACL(zk.PermAll))
		}
		if err == zk.ErrNodeExists {
			return nil // another loop was first
		}
		return err
	}, err
}
