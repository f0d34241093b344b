// usage: go-redis-9 sentinel|standalone|cluster HOST:PORT...
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"

	"github.com/redis/go-redis/v9"
)

func main() {
	var client redis.Cmdable
	switch addresses := os.Args[2:]; os.Args[1] {
	case "sentinel":
		client = redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: addresses})
	case "cluster":
		client = redis.NewClusterClient(&redis.ClusterOptions{Addrs: addresses})
	default:
		client = redis.NewClient(&redis.Options{Addr: addresses[0]})
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if count, err := client.Incr(context.Background(), lines.Text()).Result(); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println(count)
		}
	}
}
