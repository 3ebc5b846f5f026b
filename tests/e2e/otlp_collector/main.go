// A collector of spans with OpenTelemetry's own definitions: otlp_collector HOST:PORT.
// It prints "ready", and then each request as a line of JSON. It refuses a request with a field
// that the definitions lack.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

type service struct {
	collector.UnimplementedTraceServiceServer
}

func (service) Export(_ context.Context, request *collector.ExportTraceServiceRequest) (
	*collector.ExportTraceServiceResponse, error) {
	line, err := protojson.Marshal(request)
	if err != nil {
		return nil, err
	}
	// JSON leaves unknown fields out.
	known := &collector.ExportTraceServiceRequest{}
	if err := protojson.Unmarshal(line, known); err != nil || !proto.Equal(known, request) {
		return nil, fmt.Errorf("the request has unknown fields (%v)", err)
	}
	fmt.Println(string(line))
	return &collector.ExportTraceServiceResponse{}, nil
}

func main() {
	listener, err := net.Listen("tcp", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	server := grpc.NewServer()
	collector.RegisterTraceServiceServer(server, service{})
	fmt.Println("ready")
	log.Fatal(server.Serve(listener))
}
