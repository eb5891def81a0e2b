// A closed-loop load generator for the etcd API. bench/suite/drafty_cluster.ts has the native equivalents.
// Prints one JSON value, or exits with 1 if a request fails or a response is wrong.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

const (
	preloadBatchSize  = 100 // etcd allows 128 operations per transaction
	preloadWorkers    = 8
	podPrefix         = "/registry/pods/"
	podCount          = 2000
	rangeLimit        = 500
	backgroundWriters = 8
	clockTickUs       = 10000
)

var (
	endpoints     = flag.String("endpoints", "127.0.0.1:2379", "comma-separated addresses of all nodes")
	pids          = flag.String("pids", "", "the process of each endpoint, to measure CPU time")
	follower      = flag.Bool("follower", false, "send the load to a follower instead of the leader")
	tlsFolder     = flag.String("tls", "", "a folder with ca.pem, client-bench.pem and client-bench.key")
	operation     = flag.String("operation", "put", "put, get, mixed, txn, range, watch, lock, preload, preload-pods, first-puts or wait")
	inflight      = flag.Int("inflight", 1, "concurrent requests, watches or lock contenders")
	connections   = flag.Int("connections", 1, "number of connections")
	seconds       = flag.Float64("seconds", 1, "duration of the measurement")
	warmUpSeconds = flag.Float64("warmUpSeconds", 1, "duration of the warm-up")
	pauseMs       = flag.Float64("pauseMs", 0, "how long each worker waits between requests")
	keys          = flag.Int("keys", 100000, "number of keys")
	valueBytes    = flag.Int("valueBytes", 256, "size of a value")

	ctx     = context.Background()
	clients []*clientv3.Client
	leader  int // an index into the endpoints
	value   string
	pod     = strings.Repeat("y", 2048)
)

func main() {
	flag.Parse()
	// Before Go 1.20, every run would otherwise use the same sequence of keys.
	rand.Seed(time.Now().UnixNano())
	// The client would wait for an unreachable server indefinitely.
	time.AfterFunc(duration(*warmUpSeconds+*seconds+60), func() { log.Fatal("timed out") })
	value = strings.Repeat("x", *valueBytes)
	endpoint := chooseEndpoint()
	for len(clients) < *connections {
		client := connect(endpoint)
		must(client.Get(ctx, "connect"))
		clients = append(clients, client)
	}
	switch *operation {
	case "put":
		measureRequests(put)
	case "get":
		measureRequests(get)
	case "mixed":
		for i := 0; i < backgroundWriters; i++ {
			go func(worker int) {
				for {
					put(worker)
				}
			}(i)
		}
		measureRequests(get)
	case "txn":
		measureUpdates()
	case "range":
		measureRequests(readPage)
	case "watch":
		measureFanOut()
	case "lock":
		measureHandOver()
	case "preload":
		preload(*keys, formatKey, value)
	case "preload-pods":
		preload(podCount, formatPodKey, pod)
	case "first-puts":
		start := time.Now()
		for key := 0; key < *keys; key++ {
			must(clients[0].Put(ctx, formatKey(key), value))
		}
		fmt.Println(time.Since(start).Seconds() * 1000)
	case "wait": // for the cluster to start, which it now has
	default:
		log.Fatalf("unknown -operation %s; see -help", *operation)
	}
}

func connect(endpoint string) *clientv3.Client {
	config := clientv3.Config{Endpoints: []string{endpoint}}
	if *tlsFolder != "" {
		identity := must(tls.LoadX509KeyPair(*tlsFolder+"/client-bench.pem", *tlsFolder+"/client-bench.key"))
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{identity}}
		config.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(*tlsFolder + "/ca.pem")))
	}
	return must(clientv3.New(config))
}

// Waits until every node has caught up, which a linearizable read shows, and returns one with the requested role.
func chooseEndpoint() (chosen string) {
	for chosen == "" {
		for i, endpoint := range strings.Split(*endpoints, ",") {
			client := connect(endpoint)
			for _, err := client.Get(ctx, "connect"); err != nil; _, err = client.Get(ctx, "connect") {
				time.Sleep(time.Second) // the client has logged the error
			}
			status := must(client.Status(ctx, endpoint))
			if status.Leader == status.Header.MemberId {
				leader = i
			}
			if (status.Leader != status.Header.MemberId) == *follower {
				chosen = endpoint
			}
			client.Close()
		}
	}
	return chosen
}

func clientOf(worker int) *clientv3.Client {
	return clients[worker%len(clients)]
}

func put(worker int) {
	must(clientOf(worker).Put(ctx, formatKey(rand.Intn(*keys)), value))
}

func get(worker int) {
	key := formatKey(rand.Intn(*keys))
	found := must(clientOf(worker).Get(ctx, key)).Kvs
	expect(len(found) == 1 && string(found[0].Key) == key && string(found[0].Value) == value, "the preloaded key")
}

func readPage(worker int) {
	from, end := formatPodKey(rand.Intn(podCount-rangeLimit)), clientv3.GetPrefixRangeEnd(podPrefix)
	page := must(clientOf(worker).Get(ctx, from, clientv3.WithRange(end), clientv3.WithLimit(rangeLimit)))
	expect(len(page.Kvs) == rangeLimit && page.More && string(page.Kvs[rangeLimit-1].Value) == pod, "a full page")
}

// Updates pods as kube-apiserver does, deadline included. Each worker has its own pods, so none conflicts.
func measureUpdates() {
	pods := must(clients[0].Get(ctx, podPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())).Kvs
	expect(len(pods) == podCount, "the preloaded pods")
	measureRequests(func(worker int) {
		current := pods[worker+*inflight*rand.Intn(podCount / *inflight)]
		key := string(current.Key)
		limited, cancel := context.WithTimeout(ctx, 34*time.Second)
		defer cancel()
		response := must(clientOf(worker).Txn(limited).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", current.ModRevision)).
			Then(clientv3.OpPut(key, pod)).Else(clientv3.OpGet(key)).Commit())
		expect(response.Succeeded, "the comparison to succeed")
		current.ModRevision = response.Header.Revision
	})
}

func measureRequests(request func(worker int)) {
	measure(*inflight, func(worker int) time.Duration {
		start := time.Now()
		request(worker)
		return time.Since(start)
	})
}

func measureFanOut() {
	var pending sync.WaitGroup
	for i := 0; i < *inflight; i++ {
		responses := clientOf(i).Watch(ctx, "watched", clientv3.WithCreatedNotify())
		<-responses
		go func() {
			var revision int64
			for response := range responses {
				check(response.Err())
				for _, event := range response.Events {
					expect(event.Kv.ModRevision > revision && string(event.Kv.Value) == value, "a new event")
					revision = event.Kv.ModRevision
				}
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
		session := must(concurrency.NewSession(clientOf(i)))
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

func preload(count int, format func(int) string, value string) {
	var workers sync.WaitGroup
	workers.Add(preloadWorkers)
	for i := 0; i < preloadWorkers; i++ {
		go func(from int) {
			defer workers.Done()
			for ; from < count; from += preloadWorkers * preloadBatchSize {
				var puts []clientv3.Op
				for key := from; key < from+preloadBatchSize && key < count; key++ {
					puts = append(puts, clientv3.OpPut(format(key), value))
				}
				must(clients[0].Txn(ctx).Then(puts...).Commit())
			}
		}(i * preloadBatchSize)
	}
	workers.Wait()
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
				time.Sleep(duration(*pauseMs / 1000))
			}
			results <- latenciesMs
		}(i)
	}
	leaderBeforeUs, totalBeforeUs := readCpuUsAt(from)
	leaderAfterUs, totalAfterUs := readCpuUsAt(end)
	var all []float64
	for i := 0; i < workers; i++ {
		all = append(all, <-results...)
	}
	if len(all) == 0 {
		log.Fatal("no request completed; raise --seconds")
	}
	sort.Float64s(all)
	check(json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"perSecond":   float64(len(all)) / *seconds,
		"p50Ms":       all[(len(all)-1)/2],
		"p99Ms":       all[(len(all)*99-1)/100],
		"leaderCpuUs": (leaderAfterUs - leaderBeforeUs) / float64(len(all)),
		"totalCpuUs":  (totalAfterUs - totalBeforeUs) / float64(len(all)),
	}))
}

// Waits until the given time, and returns the user and system time of the leader and of all nodes.
func readCpuUsAt(when time.Time) (leaderUs, totalUs float64) {
	if *pids == "" {
		log.Fatal("a measurement needs -pids; see -help")
	}
	time.Sleep(time.Until(when))
	for i, pid := range strings.Split(*pids, ",") {
		stat := string(must(os.ReadFile("/proc/" + pid + "/stat")))
		fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:])
		cpuUs := float64(must(strconv.Atoi(fields[11]))+must(strconv.Atoi(fields[12]))) * clockTickUs
		totalUs += cpuUs
		if i == leader {
			leaderUs = cpuUs
		}
	}
	return leaderUs, totalUs
}

func formatKey(number int) string {
	return fmt.Sprintf("bench-%08d", number)
}

func formatPodKey(number int) string {
	return fmt.Sprintf("%sdefault/web-%08d", podPrefix, number)
}

func expect(ok bool, what string) {
	if !ok {
		log.Fatal("wrong response: expected " + what)
	}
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
