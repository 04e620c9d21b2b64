package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/paddock-dev/paddock/client"
)

func ExampleError() {
	c := client.New("http://127.0.0.1:1", "key") // no master listens here
	_, err := c.GetTemplate(context.Background(), "python")

	var failure *client.Error
	if errors.As(err, &failure) {
		fmt.Println(failure.Code, failure.Retryable)
	}
	// Output: peer_unavailable true
}

func ExampleClient_CreateSandbox() {
	c := client.New(os.Getenv("PADDOCK_ADDRESS"), os.Getenv("PADDOCK_API_KEY"))
	created, err := c.CreateSandbox(context.Background(), client.SandboxCreateRequest{
		RequestID:  "build-4711", // a retry returns the same sandbox
		TemplateID: "python",
		Containers: []client.Container{{Resources: &client.ResourceSpec{CPU: "500m", Mem: "512Mi"}}},
		Network:    &client.NetworkConfig{AllowOut: []string{"*.example.com"}},
		Timeout:    new(client.Seconds(10 * time.Minute)),
		OnTimeout:  client.OnTimeoutPause,
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(created.SandboxID)
}

func ExampleClient_CreateSandbox_getOrCreate() {
	c := client.New(os.Getenv("PADDOCK_ADDRESS"), os.Getenv("PADDOCK_API_KEY"))
	got, err := c.CreateSandbox(context.Background(), client.SandboxCreateRequest{TemplateID: "python", Name: "session-42", Reuse: true})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(got.SandboxID, got.Reused)
}

func ExampleClient_CreateSandboxes() {
	c := client.New(os.Getenv("PADDOCK_ADDRESS"), os.Getenv("PADDOCK_API_KEY"))
	batch, err := c.CreateSandboxes(context.Background(), client.SandboxBatchRequest{
		SandboxCreateRequest: client.SandboxCreateRequest{TemplateID: "python"},
		Count:                10,
		Mode:                 client.BatchBestEffort,
	})
	if err != nil {
		log.Fatal(err)
	}
	for _, result := range batch.Data {
		fmt.Println(result.SandboxID, result.Err())
	}
}

func ExampleClient_ExecWithStreams() {
	c := client.New(os.Getenv("PADDOCK_ADDRESS"), os.Getenv("PADDOCK_API_KEY"))
	exit, err := c.ExecWithStreams(context.Background(),
		client.ExecRequest{SandboxID: os.Getenv("SANDBOX"), Command: []string{"wc", "-l"}},
		client.ExecStreams{Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("exit code", exit.Code)
}

func ExampleClient_ListHosts() {
	c := client.New(os.Getenv("PADDOCK_ADDRESS"), os.Getenv("PADDOCK_API_KEY"))
	hosts, err := c.ListHosts(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	for _, h := range hosts {
		fmt.Printf("%s is %s with %d MiB free\n", h.NodeID, h.Health, (h.Allocatable.MemBytes-h.Allocated.MemBytes)>>20)
	}
}
