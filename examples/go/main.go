// A producer and a worker on Weir's gRPC API. Both go on when a node dies or freezes.
package main

import (
	"log"
	"os"
)

const (
	stream = "example:go:mails"
	group  = "senders"
)

func main() {
	switch {
	case len(os.Args) > 2 && os.Args[1] == "produce":
		produce(connect(), os.Args[2:])
	case len(os.Args) == 2 && os.Args[1] == "work":
		work(connect())
	default:
		log.Fatal("usage: queue produce NAME... | queue work")
	}
}
