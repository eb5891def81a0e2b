// A closed-loop load generator for the etcd API, equivalent to the one in bench/suite/drafty_cluster.ts.
// Prints one JSON object, or exits with 1 if a request fails.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

// etcd allows 128 operations per transaction.
const preloadBatchSize = 100

var (
	endpoint      = flag.String("endpoint", "127.0.0.1:2379", "the leader's address")
	operation     = flag.String("operation", "put", "put, get, watch, lock or preload")
	inflight      = flag.Int("inflight", 1, "concurrent requests, watches or lock contenders")
	connections   = flag.Int("connections", 1, "number of connections")
	seconds       = flag.Float64("seconds", 1, "duration of the measurement")
	warmUpSeconds = flag.Float64("warmUpSeconds", 1, "duration of the warm-up")
	keys          = flag.Int("keys", 100000, "number of keys")
	valueBytes    = flag.Int("valueBytes", 256, "size of a value")

	ctx     = context.Background()
	clients []*clientv3.Client
	value   string
)

func main() {
	flag.Parse()
	// Before Go 1.20, every run would otherwise use the same sequence of keys.
	rand.Seed(time.Now().UnixNano())
	// The client would wait for an unreachable server indefinitely.
	time.AfterFunc(duration(*warmUpSeconds+*seconds+30), func() { log.Fatal("timed out") })
	value = strings.Repeat("x", *valueBytes)
	for len(clients) < *connections {
		client := must(clientv3.New(clientv3.Config{Endpoints: []string{*endpoint}}))
		must(client.Get(ctx, "connect"))
		clients = append(clients, client)
	}
	switch *operation {
	case "put", "get":
		measure(*inflight, request)
	case "watch":
		measureFanOut()
	case "lock":
		measureHandOver()
	case "preload":
		preload()
	default:
		log.Fatalf("-operation %s: expected put, get, watch, lock or preload", *operation)
	}
}

func request(worker int) time.Duration {
	client, key := clients[worker%len(clients)], formatKey(rand.Intn(*keys))
	start := time.Now()
	if *operation == "put" {
		must(client.Put(ctx, key, value))
	} else if len(must(client.Get(ctx, key)).Kvs) != 1 {
		log.Fatalf("key %s is missing; run -operation preload first", key)
	}
	return time.Since(start)
}

func measureFanOut() {
	var pending sync.WaitGroup
	for i := 0; i < *inflight; i++ {
		responses := clients[i%len(clients)].Watch(ctx, "watched", clientv3.WithCreatedNotify())
		<-responses
		go func() {
			for response := range responses {
				check(response.Err())
				pending.Add(-len(response.Events))
			}
		}()
	}
	measure(1, func(int) time.Duration {
		pending.Add(*inflight)
		start := time.Now()
		must(clients[0].Put(ctx, "watched", value))
		pending.Wait()
		return time.Since(start)
	})
}

func measureHandOver() {
	locks := make([]*concurrency.Mutex, *inflight)
	for i := range locks {
		session := must(concurrency.NewSession(clients[i%len(clients)]))
		defer session.Close()
		locks[i] = concurrency.NewMutex(session, "contended")
	}
	var released atomic.Value
	released.Store(time.Now())
	measure(*inflight, func(worker int) time.Duration {
		check(locks[worker].Lock(ctx))
		handOver := time.Since(released.Swap(time.Now()).(time.Time))
		check(locks[worker].Unlock(ctx))
		return handOver
	})
}

func preload() {
	for from := 0; from < *keys; from += preloadBatchSize {
		var puts []clientv3.Op
		for key := from; key < from+preloadBatchSize && key < *keys; key++ {
			puts = append(puts, clientv3.OpPut(formatKey(key), value))
		}
		must(clients[0].Txn(ctx).Then(puts...).Commit())
	}
}

// Calls step in a loop on each worker, and prints statistics of the latencies that it returns.
func measure(workers int, step func(worker int) time.Duration) {
	from := time.Now().Add(duration(*warmUpSeconds))
	end := from.Add(duration(*seconds))
	results := make(chan []float64)
	for i := 0; i < workers; i++ {
		go func(worker int) {
			var latenciesMs []float64
			for now := time.Now(); now.Before(end); {
				latency := step(worker)
				if now = time.Now(); now.After(from) && now.Before(end) {
					latenciesMs = append(latenciesMs, latency.Seconds()*1000)
				}
			}
			results <- latenciesMs
		}(i)
	}
	var all []float64
	for i := 0; i < workers; i++ {
		all = append(all, <-results...)
	}
	if len(all) == 0 {
		log.Fatal("no request completed; raise --seconds")
	}
	sort.Float64s(all)
	check(json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"perSecond": float64(len(all)) / *seconds,
		"p50Ms":     all[(len(all)-1)/2],
		"p99Ms":     all[(len(all)*99-1)/100],
	}))
}

func formatKey(number int) string {
	return fmt.Sprintf("bench-%08d", number)
}

func duration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](result T, err error) T {
	check(err)
	return result
}
