// usage: go-redis SENTINEL_PORT...
package main

import (
	"bufio"
	"fmt"
	"os"

	"gopkg.in/redis.v5"
)

func main() {
	options := redis.FailoverOptions{MasterName: "mymaster"}
	for _, port := range os.Args[1:] {
		options.SentinelAddrs = append(options.SentinelAddrs, "127.0.0.1:"+port)
	}
	client := redis.NewFailoverClient(&options)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if count, err := client.Incr(lines.Text()).Result(); err != nil {
			fmt.Println(err)
		} else {
			fmt.Println(count)
		}
	}
}
