package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log"
	"time"

	"google.golang.org/grpc"

	weirv1 "weir/v1"
)

// produce appends one job for each name.
func produce(all *nodes, names []string) {
	for _, name := range names {
		request := &weirv1.AppendRequest{
			StreamText: stream,
			FieldsText: []*weirv1.TextField{{Name: "to", Value: name}},
			// With these two, a repeated request appends nothing.
			Producer:  "example",
			RequestId: randomID(),
		}
		all.call(3*time.Second, func(ctx context.Context, node *grpc.ClientConn) error {
			_, err := weirv1.NewStreamsClient(node).Append(ctx, request)
			return err
		})
		fmt.Println("queued", name)
	}
}

func randomID() string {
	id := make([]byte, 16)
	if _, err := rand.Read(id); err != nil {
		log.Fatal(err)
	}
	return hex.EncodeToString(id)
}
