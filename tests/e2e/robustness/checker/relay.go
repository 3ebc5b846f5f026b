package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	// A client may time out before it sees a planted reply, so one would not be enough.
	plantedMax = 10
	// A stale reply is older than the current one by this many revisions.
	staleRevisions = 20
	// The relay skips one of this many watch replies with events.
	skipPeriod = 20
)

// relay forwards gRPC calls to a member, and plants a fault in a few of them: "stale-read",
// "lost-write", "skipped-event" or "nothing". It prints a line after the last one.
func relay(fault, address, endpoint string) error {
	member, err := grpc.NewClient(endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	p := planter{member: member, firstReplies: map[string]*pb.RangeResponse{}}
	handle := func(_ any, call grpc.ServerStream) error {
		switch method, _ := grpc.MethodFromServerStream(call); {
		case fault == "stale-read" && method == pb.KV_Range_FullMethodName:
			return p.readStale(call)
		case fault == "lost-write" && method == pb.KV_Put_FullMethodName:
			return p.loseWrite(call)
		case fault == "skipped-event" && method == pb.Watch_Watch_FullMethodName:
			return forward(member, call, p.skipsEvents)
		default:
			return forward(member, call, func(*emptypb.Empty) bool { return false })
		}
	}
	return grpc.NewServer(grpc.UnknownServiceHandler(handle)).Serve(listener)
}

// forward copies the messages of a call both ways. An Empty keeps all fields as unknown ones.
func forward[Reply any](member *grpc.ClientConn, call grpc.ServerStream,
	drops func(*Reply) bool) error {
	method, _ := grpc.MethodFromServerStream(call)
	headers, _ := metadata.FromIncomingContext(call.Context())
	onward, err := member.NewStream(metadata.NewOutgoingContext(call.Context(), headers),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		return err
	}
	go func() {
		defer onward.CloseSend()
		for {
			request := new(emptypb.Empty)
			if call.RecvMsg(request) != nil || onward.SendMsg(request) != nil {
				return
			}
		}
	}()
	for {
		reply := new(Reply)
		if err := onward.RecvMsg(reply); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if drops(reply) {
			continue
		}
		if err := call.SendMsg(reply); err != nil {
			return err
		}
	}
}

type planter struct {
	member *grpc.ClientConn

	mutex        sync.Mutex
	planted      int
	watchReplies int
	firstReplies map[string]*pb.RangeResponse // by request
}

// plants decides whether the caller plants its fault. Requires: the caller holds the mutex.
func (p *planter) plants() bool {
	p.planted++
	if p.planted == plantedMax {
		fmt.Println("planted")
	}
	return p.planted <= plantedMax
}

// readStale answers a linearizable read with a reply that was right at an earlier revision.
func (p *planter) readStale(call grpc.ServerStream) error {
	request := new(pb.RangeRequest)
	if err := call.RecvMsg(request); err != nil {
		return err
	}
	reply, err := pb.NewKVClient(p.member).Range(call.Context(), request)
	if err != nil {
		return err
	}
	key, err := proto.Marshal(request)
	if err != nil {
		return err
	}
	p.mutex.Lock()
	if first := p.firstReplies[string(key)]; first == nil {
		p.firstReplies[string(key)] = reply
	} else if request.Revision == 0 &&
		first.Header.Revision+staleRevisions <= reply.Header.Revision && p.plants() {
		reply = first
	}
	p.mutex.Unlock()
	return call.SendMsg(reply)
}

// loseWrite acknowledges a put with the next revision, and does not forward it.
func (p *planter) loseWrite(call grpc.ServerStream) error {
	p.mutex.Lock()
	loses := p.plants()
	p.mutex.Unlock()
	if !loses {
		return forward(p.member, call, func(*emptypb.Empty) bool { return false })
	}
	request := new(pb.PutRequest)
	if err := call.RecvMsg(request); err != nil {
		return err
	}
	current, err := pb.NewKVClient(p.member).Range(call.Context(), &pb.RangeRequest{Key: request.Key})
	if err != nil {
		return err
	}
	current.Header.Revision++
	return call.SendMsg(&pb.PutResponse{Header: current.Header})
}

func (p *planter) skipsEvents(reply *pb.WatchResponse) bool {
	if len(reply.Events) == 0 {
		return false
	}
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.watchReplies++
	return p.watchReplies%skipPeriod == 0 && p.plants()
}
