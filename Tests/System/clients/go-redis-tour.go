// usage: go-redis-tour PORT
// Prints the results of common calls, which must be the same for every server.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

var ctx = context.Background()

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

func data(client *redis.Client) {
	show(client.SetNX(ctx, "lock", "a", time.Hour), client.SetNX(ctx, "lock", "b", time.Hour), client.MGet(ctx, "lock", "absent"))
	show(client.HSet(ctx, "hash", "f", "v"), client.HGetAll(ctx, "hash"))
	show(client.ZAdd(ctx, "scores", redis.Z{Score: 1.5, Member: "m"}), client.ZRangeWithScores(ctx, "scores", 0, -1))
	increment := func(pipeline redis.Pipeliner) error {
		for count := 0; count < 20; count++ {
			pipeline.Incr(ctx, "counter")
		}
		return nil
	}
	fmt.Println(client.Pipelined(ctx, increment))
	for _, conflicts := range []bool{false, true} {
		fmt.Println(client.Watch(ctx, func(transaction *redis.Tx) error {
			if conflicts {
				show(client.Incr(ctx, "counter"))
			}
			_, err := transaction.TxPipelined(ctx, increment)
			return err
		}, "counter"))
	}
	show(redis.NewScript("return redis.call('GET', KEYS[1])").Run(ctx, client, []string{"counter"}))
	show(client.XGroupCreateMkStream(ctx, "stream", "group", "0"))
	show(client.XAdd(ctx, &redis.XAddArgs{Stream: "stream", ID: "1-1", Values: []string{"f", "v"}}))
	show(client.XReadGroup(ctx, &redis.XReadGroupArgs{Group: "group", Consumer: "worker", Streams: []string{"stream", ">"}}))
	show(client.XInfoGroups(ctx, "stream"))
}

func messages(client *redis.Client) {
	job := make(chan redis.Cmder)
	go func() { job <- client.BLPop(ctx, 0, "queue") }()
	show(client.RPush(ctx, "queue", "job"), <-job)
	channel := fmt.Sprint("news", client.Options().Protocol)
	subscription := client.Subscribe(ctx, channel)
	defer subscription.Close()
	fmt.Println(subscription.Receive(ctx))
	show(client.Publish(ctx, channel, "hello"))
	fmt.Println(subscription.ReceiveMessage(ctx))
}

func monitoring(client *redis.Client) {
	show(client.ConfigSet(ctx, "slowlog-log-slower-than", "0"), client.StrLen(ctx, "lock"))
	entries, err := client.SlowLogGet(ctx, 128).Result()
	check(err)
	for _, entry := range entries {
		if entry.Args[0] == "strlen" {
			fmt.Println(entry.Args, entry.ClientName)
			break
		}
	}
	// The parsers of these replies reject unknown fields.
	check(client.ClientInfo(ctx).Err())
	check(client.Command(ctx).Err())
	check(client.XInfoStream(ctx, "stream").Err())
	check(client.XInfoStreamFull(ctx, "stream", 10).Err())
	check(client.XInfoConsumers(ctx, "stream", "group").Err())
}

func main() {
	for _, protocol := range []int{2, 3} {
		client := redis.NewClient(&redis.Options{
			Addr: "127.0.0.1:" + os.Args[1], Protocol: protocol, ClientName: "tour", ReadTimeout: time.Minute})
		show(client.FlushDB(ctx), client.ScriptFlush(ctx))
		data(client)
		messages(client)
		monitoring(client)
		check(client.Close())
	}
	fmt.Println("[done]")
}
