// usage: go-redis-tour PORT
// Prints the results of common calls, which must be the same for every server.
package main

import (
	"fmt"
	"os"
	"time"

	"gopkg.in/redis.v5"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func show(commands ...redis.Cmder) {
	for _, command := range commands {
		check(command.Err())
		fmt.Println(command)
	}
}

// generic sends a command that this version of the library has no method for.
func generic(client *redis.Client, arguments ...interface{}) *redis.Cmd {
	command := redis.NewCmd(arguments...)
	check(client.Process(command))
	return command
}

func data(client *redis.Client) {
	show(client.SetNX("lock", "a", time.Hour), client.SetNX("lock", "b", time.Hour), client.MGet("lock", "absent"))
	show(client.HSet("hash", "f", "v"), client.HGetAll("hash"))
	show(client.ZAdd("scores", redis.Z{Score: 1.5, Member: "m"}), client.ZRangeWithScores("scores", 0, -1))
	increment := func(pipeline *redis.Pipeline) error {
		for count := 0; count < 20; count++ {
			pipeline.Incr("counter")
		}
		return nil
	}
	fmt.Println(client.Pipelined(increment))
	for _, conflicts := range []bool{false, true} {
		fmt.Println(client.Watch(func(transaction *redis.Tx) error {
			if conflicts {
				show(client.Incr("counter"))
			}
			_, err := transaction.Pipelined(increment)
			return err
		}, "counter"))
	}
	show(redis.NewScript("return redis.call('GET', KEYS[1])").Run(client, []string{"counter"}))
}

func streams(client *redis.Client) {
	show(generic(client, "xgroup", "create", "stream", "group", "0", "mkstream"))
	show(generic(client, "xadd", "stream", "1-1", "f", "v"))
	show(generic(client, "xreadgroup", "group", "group", "worker", "streams", "stream", ">"))
	show(generic(client, "xinfo", "groups", "stream"))
	show(generic(client, "xack", "stream", "group", "1-1"))
}

func messages(client *redis.Client) {
	job := make(chan redis.Cmder)
	go func() { job <- client.BLPop(0, "queue") }()
	show(client.RPush("queue", "job"), <-job)
	subscription, err := client.Subscribe("news")
	check(err)
	defer subscription.Close()
	fmt.Println(subscription.Receive())
	show(client.Publish("news", "hello"))
	fmt.Println(subscription.ReceiveMessage())
}

func slowLog(client *redis.Client) {
	show(client.ConfigSet("slowlog-log-slower-than", "0"), client.StrLen("lock"))
	for _, entry := range generic(client, "slowlog", "get", 128).Val().([]interface{}) {
		if arguments := entry.([]interface{})[3].([]interface{}); arguments[0] == "strlen" {
			fmt.Println(arguments)
			return
		}
	}
	panic("STRLEN is not in the slow log")
}

func main() {
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Args[1], ReadTimeout: time.Minute})
	show(client.FlushDb(), client.ScriptFlush())
	data(client)
	streams(client)
	messages(client)
	slowLog(client)
	check(client.Close())
	fmt.Println("[done]")
}
