package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	weirv1 "weir/v1"
)

// work handles one job at a time, until Ctrl-C.
func work(all *nodes) {
	declare(all)
	fetch := &weirv1.FetchRequest{Stream: stream, Group: group, Consumer: "go", WaitMs: 3000}
	for {
		var fetched *weirv1.FetchResponse
		// The timeout is a little longer than the wait.
		all.call(5*time.Second, func(ctx context.Context, node *grpc.ClientConn) (err error) {
			fetched, err = weirv1.NewGroupsClient(node).Fetch(ctx, fetch)
			return err
		})
		for _, delivery := range fetched.Deliveries {
			settlement := &weirv1.Settlement{Token: delivery.Token, Action: weirv1.Action_ACK}
			if err := handle(delivery.Entry); err != nil {
				settlement.Action, settlement.Reason = weirv1.Action_RETRY, err.Error()
			}
			settle(all, settlement)
		}
	}
}

// handle must end within the group's AckWaitMs. It may get a job again after a fault.
func handle(job *weirv1.Entry) error {
	for _, field := range job.Fields {
		if string(field.Name) == "to" {
			fmt.Printf("sent to %s\n", field.Value)
			return nil
		}
	}
	return errors.New("the job has no field `to`")
}

func declare(all *nodes) {
	policy := &weirv1.Policy{AckWaitMs: proto.Uint64(10_000), BackoffMs: []uint64{1000, 10_000}, DeliveriesMax: 5}
	patch := &weirv1.PolicyPatch{Options: []string{"ack_wait_ms", "backoff_ms", "deliveries_max"}, Policy: policy}
	request := &weirv1.DeclareGroupRequest{Stream: stream, Group: group, Patch: patch}
	all.call(3*time.Second, func(ctx context.Context, node *grpc.ClientConn) error {
		response, err := weirv1.NewGroupsClient(node).DeclareGroup(ctx, request)
		for _, warning := range response.GetWarnings() {
			log.Print(warning)
		}
		return err
	})
}

func settle(all *nodes, settlement *weirv1.Settlement) {
	request := &weirv1.SettleRequest{Stream: stream, Group: group, Settlements: []*weirv1.Settlement{settlement}}
	all.call(3*time.Second, func(ctx context.Context, node *grpc.ClientConn) error {
		response, err := weirv1.NewGroupsClient(node).Settle(ctx, request)
		if err == nil && response.Results[0] == weirv1.SettleResult_NOT_YOURS {
			log.Print("the job was settled before, or has gone to another worker")
		}
		return err
	})
}
