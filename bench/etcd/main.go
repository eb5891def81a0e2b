// A closed-loop load generator for etcd, equivalent to `drafty bench`.
// Prints one JSON object with the same field names.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"sort"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const (
	requestTimeout = 10 * time.Second
	// For range reads and preload transactions.
	longTimeout = 60 * time.Second
	keyPrefix   = "bench-"
	pageSize    = 100
	// etcd allows 128 operations per transaction.
	preloadBatchSize = 100
	// The largest backlog that the rate limiter makes up in a burst.
	catchUp = 100 * time.Millisecond
)

type report struct {
	Workload string  `json:"workload"`
	Inflight int     `json:"inflight"`
	PerS     float64 `json:"per_s"`
	P50Ms    float64 `json:"p50_ms"`
	P99Ms    float64 `json:"p99_ms"`
	MeanMs   float64 `json:"mean_ms"`
	MaxMs    float64 `json:"max_ms"`
	Errors   int     `json:"errors"`
}

// Per-loop results, kept separate to avoid lock contention.
type tally struct {
	within      int
	errors      int
	latenciesMs []float64
}

func main() {
	endpoints := flag.String("endpoints", "127.0.0.1:2379", "client addresses, separated by commas")
	work := flag.String("work", "put", "put, get, page, page-back or preload")
	inflight := flag.Int("inflight", 1, "concurrent requests")
	connections := flag.Int("connections", 1, "number of connections")
	seconds := flag.Float64("seconds", 3, "measurement duration in seconds")
	warmUp := flag.Float64("warm-up", 1, "warm-up duration in seconds")
	keys := flag.Int("keys", 100000, "number of keys")
	valueBytes := flag.Int("value-bytes", 256, "the size of a value")
	perSecond := flag.Float64("per-second", 0, "request rate limit; 0 for unlimited")
	flag.Parse()

	clients := make([]*clientv3.Client, *connections)
	for i := range clients {
		client, err := clientv3.New(clientv3.Config{
			Endpoints:   strings.Split(*endpoints, ","),
			DialTimeout: requestTimeout,
		})
		if err != nil {
			fail(err)
		}
		defer client.Close()
		clients[i] = client
	}
	value := strings.Repeat("x", *valueBytes)
	switch *work {
	case "preload":
		preload(clients, *inflight, *keys, value)
	case "put", "get", "page", "page-back":
		run(clients, *work, *inflight, *keys, value, duration(*warmUp), duration(*seconds), &rateLimiter{perSecond: *perSecond, next: time.Now()})
	default:
		fail(fmt.Errorf("-work %s: expected put, get, page, page-back or preload", *work))
	}
}

func run(clients []*clientv3.Client, work string, inflight, keys int, value string, warmUp, measured time.Duration, p *rateLimiter) {
	from := time.Now().Add(warmUp)
	end := from.Add(measured)
	tallies := make([]tally, inflight)
	var group sync.WaitGroup
	for i := 0; i < inflight; i++ {
		group.Add(1)
		go func(i int) {
			defer group.Done()
			loop(clients[i%len(clients)], work, keys, value, from, end, rand.New(rand.NewSource(int64(i))), &tallies[i], p)
		}(i)
	}
	group.Wait()
	result := report{Workload: work, Inflight: inflight}
	within := 0
	var all []float64
	for _, t := range tallies {
		within += t.within
		result.Errors += t.errors
		all = append(all, t.latenciesMs...)
	}
	if len(all) == 0 {
		fail(fmt.Errorf("no %s succeeded", work))
	}
	sort.Float64s(all)
	result.PerS = float64(within) / measured.Seconds()
	for _, ms := range all {
		result.MeanMs += ms / float64(len(all))
	}
	result.P50Ms = all[(len(all)-1)/2]
	result.P99Ms = all[(len(all)-1)*99/100]
	result.MaxMs = all[len(all)-1]
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		fail(err)
	}
}

func loop(client *clientv3.Client, work string, keys int, value string, from, end time.Time, random *rand.Rand, t *tally, p *rateLimiter) {
	for start := p.wait(); start.Before(end); {
		err := request(client, work, formatKey(random.Intn(keys)), value)
		now := time.Now()
		// Use the completion time, so that a request spanning the whole window counts too.
		isMeasured := !now.Before(from)
		if err == nil {
			if !now.Before(from) && !now.After(end) {
				t.within++
			}
			if isMeasured {
				t.latenciesMs = append(t.latenciesMs, now.Sub(start).Seconds()*1000)
			}
		} else if isMeasured {
			t.errors++
		}
		start = p.wait()
	}
}

func request(client *clientv3.Client, work, key, value string) error {
	timeout := requestTimeout
	if work == "page" || work == "page-back" {
		timeout = longTimeout
	}
	limited, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var err error
	switch work {
	case "get":
		_, err = client.Get(limited, key)
	case "page":
		_, err = client.Get(limited, key, clientv3.WithRange(clientv3.GetPrefixRangeEnd(keyPrefix)), clientv3.WithLimit(pageSize))
	case "page-back":
		_, err = client.Get(limited, keyPrefix, clientv3.WithRange(key), clientv3.WithLimit(pageSize),
			clientv3.WithSort(clientv3.SortByKey, clientv3.SortDescend))
	default:
		_, err = client.Put(limited, key, value)
	}
	return err
}

// Limits the request rate, as src/cli/commands/bench/load/load.ts does.
type rateLimiter struct {
	perSecond float64
	mutex     sync.Mutex
	next      time.Time
}

// Blocks until the next request may start, and returns the current time.
func (p *rateLimiter) wait() time.Time {
	now := time.Now()
	if p.perSecond == 0 {
		return now
	}
	p.mutex.Lock()
	next := p.next
	if earliest := now.Add(-catchUp); next.Before(earliest) {
		next = earliest
	}
	p.next = next.Add(duration(1 / p.perSecond))
	p.mutex.Unlock()
	if !next.After(now) {
		return now
	}
	time.Sleep(next.Sub(now))
	return time.Now()
}

// Writes each key once, in batches.
func preload(clients []*clientv3.Client, inflight, keys int, value string) {
	var group sync.WaitGroup
	for i := 0; i < inflight; i++ {
		group.Add(1)
		go func(i int) {
			defer group.Done()
			for from := i * preloadBatchSize; from < keys; from += inflight * preloadBatchSize {
				var puts []clientv3.Op
				for key := from; key < from+preloadBatchSize && key < keys; key++ {
					puts = append(puts, clientv3.OpPut(formatKey(key), value))
				}
				limited, cancel := context.WithTimeout(context.Background(), longTimeout)
				if _, err := clients[i%len(clients)].Txn(limited).Then(puts...).Commit(); err != nil {
					fail(err)
				}
				cancel()
			}
		}(i)
	}
	group.Wait()
}

func formatKey(number int) string {
	return fmt.Sprintf("%s%08d", keyPrefix, number)
}

func duration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second))
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}
