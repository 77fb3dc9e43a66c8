package main

import (
	"context"
	"log"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// nodes sends all calls to one node, until that fails. It is for one goroutine.
type nodes struct {
	connections []*grpc.ClientConn
	current     int
	hasAnswer   bool
}

func connect() *nodes {
	addresses := os.Getenv("WEIR_NODE")
	if addresses == "" {
		addresses = "127.0.0.1:6381,127.0.0.1:6391,127.0.0.1:6401"
	}
	all := &nodes{}
	for _, address := range strings.Split(addresses, ",") {
		// From grpc-go 1.63 on: grpc.NewClient, with insecure.NewCredentials or with TLS.
		connection, err := grpc.Dial(address, grpc.WithInsecure())
		if err != nil {
			log.Fatal(err)
		}
		all.connections = append(all.connections, connection)
	}
	return all
}

// call repeats a request until a node has answered it, so the request must be safe to repeat.
// The timeout of each attempt is what notices a frozen node.
func (all *nodes) call(timeout time.Duration, attempt func(context.Context, *grpc.ClientConn) error) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		err := attempt(ctx, all.connections[all.current])
		cancel()
		if err == nil {
			all.hasAnswer = true
			return
		}
		if !all.isTemporary(status.Code(err)) {
			log.Fatal(err)
		}
		log.Printf("trying again: %v", err)
		all.current = (all.current + 1) % len(all.connections)
		time.Sleep(200 * time.Millisecond)
	}
}

func (all *nodes) isTemporary(code codes.Code) bool {
	switch code {
	case codes.Unavailable, codes.DeadlineExceeded, codes.ResourceExhausted:
		return true
	case codes.Canceled, codes.Internal, codes.Unknown: // A connection has broken.
		return true
	case codes.Unimplemented: // A proxy may answer 404 while it restarts.
		return all.hasAnswer
	}
	return false
}
