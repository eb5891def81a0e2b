// Runs one operation of bench/suite/width.ts through etcd's Go client. task.ts describes the task, which is the
// only argument. Prints its result and duration as JSON. Without an argument, lists the operations.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
)

const (
	prefix     = "items/"
	batchSize  = 100
	leaseCount = 1000
)

var (
	task struct {
		Operation, HttpAddress        string
		Count, Inflight, Keys         int
		EmptyRevision, LoadedRevision int64
	}
	ctx        = context.Background()
	client     *clientv3.Client
	start      time.Time
	value      = strings.Repeat("x", 256)
	largeValue = strings.Repeat("x", 1000000)
	withPrefix = clientv3.WithPrefix()
)

var operations = map[string]func() int{
	"revision": func() int { return int(must(client.Get(ctx, "none")).Header.Revision) },
	// Removes what the previous size left, so that it is in no backup.
	"clear": func() int {
		revision := must(client.Put(ctx, "last", "")).Header.Revision + 1
		must(client.Delete(ctx, "", withPrefix))
		must(client.Compact(ctx, revision, clientv3.WithCompactPhysical()))
		for _, member := range must(client.MemberList(ctx)).Members {
			must(client.Defragment(ctx, member.ClientURLs[0]))
		}
		leases := must(client.Leases(ctx)).Leases
		return repeat(len(leases), func(n int) bool { return must(client.Revoke(ctx, leases[n].ID)) != nil })
	},
	"load": func() int {
		return batchSize * repeat(task.Count/batchSize, func(batch int) bool {
			var puts []clientv3.Op
			for n := batch * batchSize; n < (batch+1)*batchSize; n++ {
				puts = append(puts, clientv3.OpPut(keyOf(n), value))
			}
			return must(client.Txn(ctx).Then(puts...).Commit()).Succeeded
		})
	},
	"get": each(func(n int) bool { return has(keyOf(n), value) }),
	"list": func() (right int) {
		for _, pair := range must(client.Get(ctx, prefix, withPrefix)).Kvs {
			if string(pair.Value) == value {
				right++
			}
		}
		return right
	},
	"count": each(func(int) bool {
		return must(client.Get(ctx, prefix, withPrefix, clientv3.WithCountOnly())).Count == int64(task.Keys)
	}),
	"replay": func() (seen int) {
		responses := client.Watch(ctx, prefix, withPrefix, clientv3.WithRev(task.EmptyRevision+1))
		for seen < task.Count {
			response := <-responses
			for _, event := range must(response.Events, response.Err()) {
				if string(event.Kv.Value) != value {
					return seen
				}
				seen++
			}
		}
		return seen
	},
	"put":     each(func(n int) bool { return must(client.Put(ctx, keyOf(n), "new")) != nil }),
	"getPast": each(func(n int) bool { return has(keyOf(n), value, clientv3.WithRev(task.LoadedRevision)) }),
	"transaction": each(func(n int) bool {
		key := fmt.Sprint("other/", task.Keys, "/", n)
		return must(client.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).
			Then(clientv3.OpPut(key, value), clientv3.OpPut(keyOf(n), value)).Commit()).Succeeded
	}),
	"createWatches": each(func(n int) bool {
		return (<-client.Watch(ctx, fmt.Sprint("watched/", n), clientv3.WithCreatedNotify())).Created
	}),
	"deliver": func() int {
		responses := client.Watch(ctx, "watched", clientv3.WithCreatedNotify())
		<-responses
		return repeat(task.Count, func(n int) bool {
			must(client.Put(ctx, "watched", fmt.Sprint(n)))
			return string((<-responses).Events[0].Kv.Value) == fmt.Sprint(n)
		})
	},
	"lease": each(func(n int) bool {
		lease := must(client.Grant(ctx, 600)).ID
		must(client.Put(ctx, fmt.Sprint("leased/", n), "up", clientv3.WithLease(lease)))
		return must(client.Revoke(ctx, lease)) != nil
	}),
	"areRevoked":  func() int { return task.Count - countKeys("leased/") },
	"areReleased": func() int { return task.Count - countKeys("lock-") },
	"grantLeases": func() int {
		return repeat(leaseCount, func(int) bool { return must(client.Grant(ctx, 600)) != nil })
	},
	"listLeases": each(func(int) bool { return len(must(client.Leases(ctx)).Leases) >= leaseCount }),
	"renew": func() int {
		leases := make([]clientv3.LeaseID, task.Count)
		repeat(task.Count, func(n int) bool { leases[n] = must(client.Grant(ctx, 3600)).ID; return true })
		start = time.Now()
		return repeat(task.Count, func(n int) bool { return must(client.KeepAliveOnce(ctx, leases[n])).TTL > 0 })
	},
	"lock": func() int {
		session := must(concurrency.NewSession(client, concurrency.WithTTL(3600)))
		return repeat(task.Count, func(n int) bool {
			mutex := concurrency.NewMutex(session, fmt.Sprint("lock-", n))
			return mutex.Lock(ctx) == nil && mutex.Unlock(ctx) == nil
		})
	},
	"putLarge": each(func(n int) bool { return must(client.Put(ctx, fmt.Sprint("large/", n%5), largeValue)) != nil }),
	"getLarge": each(func(int) bool { return has("large/0", largeValue) }),
	"backup": func() int {
		if must(io.Copy(io.Discard, must(client.Snapshot(ctx)))) < int64(task.Count*len(value)) {
			return 0
		}
		return task.Count
	},
	"deleteRange": func() int { return int(must(client.Delete(ctx, prefix, withPrefix)).Deleted) },
}

func main() {
	if len(os.Args) == 1 {
		for name := range operations {
			fmt.Println(name)
		}
		return
	}
	must(0, json.Unmarshal([]byte(os.Args[1]), &task))
	time.AfterFunc(5*time.Minute, func() { log.Fatal("timed out") })
	client = must(clientv3.New(clientv3.Config{Endpoints: []string{task.HttpAddress}}))
	must(client.Get(ctx, "connect"))
	start = time.Now()
	result := operations[task.Operation]()
	fmt.Printf(`{"result": %d, "ms": %f}`, result, time.Since(start).Seconds()*1000)
}

func each(step func(int) bool) func() int {
	return func() int { return repeat(task.Count, step) }
}

// Calls step for each number below count, task.Inflight at a time, and counts how often it returns true.
func repeat(count int, step func(int) bool) int {
	var next, right int64
	var done sync.WaitGroup
	for worker := 0; worker < task.Inflight; worker++ {
		done.Add(1)
		go func() {
			defer done.Done()
			for n := atomic.AddInt64(&next, 1); n <= int64(count); n = atomic.AddInt64(&next, 1) {
				if step(int(n - 1)) {
					atomic.AddInt64(&right, 1)
				}
			}
		}()
	}
	done.Wait()
	return int(right)
}

func has(key, expected string, options ...clientv3.OpOption) bool {
	return string(must(client.Get(ctx, key, options...)).Kvs[0].Value) == expected
}

func countKeys(prefix string) int {
	return int(must(client.Get(ctx, prefix, withPrefix, clientv3.WithCountOnly())).Count)
}

func keyOf(n int) string {
	return fmt.Sprintf("%s%08x", prefix, uint32(n)*2654435761)
}

func must[T any](result T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}
