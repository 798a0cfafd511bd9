package bench

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"holon/cmd/internal/process/nodetest"
)

// BenchmarkModuleGRPC compares a module's gRPC service (./grpcmodule) with the same service on plain grpc-go (./grpcplain), in one
// process and split. The systems take turns, without TLS.
//
//   - "calls": 64 callers on one connection make unary calls of 100 bytes. Each figure is the median of 31 turns of half a second.
//     HOLON_BENCH_EARLIER may name a binary of ./grpcmodule that was built with an earlier release, to compare with that too.
//   - "stream": a client sends 1 GiB in messages of 256 KiB, to a method that takes 2 ms for each. grown-MB is how far the peak of the
//     resident memory exceeds that before the stream, in all server processes together. Each of the 3 rounds has new processes.
func BenchmarkModuleGRPC(b *testing.B) {
	program := nodetest.Build(b, "cmd/release/bench/grpcmodule")
	for _, placement := range []struct {
		name  string
		nodes []string
	}{{"one-process", []string{"all"}}, {"split", []string{"gateway", "app"}}} {
		b.Run("calls/"+placement.name, func(b *testing.B) {
			module := startGRPCModule(b, program, placement.nodes)
			others := map[string]grpcSystem{"plain": startPlainGRPC(b)}
			if earlier := os.Getenv("HOLON_BENCH_EARLIER"); earlier != "" {
				others["earlier"] = startGRPCModule(b, nodetest.Program{Path: earlier}, placement.nodes)
			}
			reportMedians(b, 31, func() figures {
				f := measureGRPCCalls(b, module)
				for name, other := range others {
					f.addComparison(name, "call", measureGRPCCalls(b, other))
				}
				return f
			}, "calls/s", "plain-calls/s", "x-plain", "x-earlier", "node-cpu-µs/call", "plain-node-cpu-µs/call", "earlier-node-cpu-µs/call")
		})
		b.Run("stream/"+placement.name, func(b *testing.B) {
			reportMedians(b, 3, func() figures {
				f := withOwnCleanups(b, func(t testing.TB) figures { return measureGRPCStream(t, startGRPCModule(t, program, placement.nodes)) })
				plain := withOwnCleanups(b, func(t testing.TB) figures { return measureGRPCStream(t, startPlainGRPC(t)) })
				f.addComparison("plain", "MB", plain)
				return f
			}, "grown-MB", "plain-grown-MB", "x-plain")
		})
	}
}

// grpcSystem is the processes that serve ./grpcservice, with a client.
type grpcSystem struct {
	processes []*nodetest.Node
	client    testpb.TestServiceClient
}

func startGRPCModule(t testing.TB, p nodetest.Program, modulesPerNode []string) grpcSystem {
	p.Env = []string{"HOLON_GATEWAY_HTTP2=always"}
	nodes := p.StartCluster(t, t.TempDir(), modulesPerNode)
	return connectGRPC(t, nodes, nodes[0].HTTPAddr())
}

func startPlainGRPC(t testing.TB) grpcSystem {
	p := nodetest.Build(t, "cmd/release/bench/grpcplain")
	addr := nodetest.ReserveAddr(t)
	return connectGRPC(t, []*nodetest.Node{nodetest.StartProcess(t, p.Command(addr))}, addr)
}

// connectGRPC returns once a first call has succeeded.
func connectGRPC(t testing.TB, processes []*nodetest.Node, addr string) grpcSystem {
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	s := grpcSystem{processes, testpb.NewTestServiceClient(conn)}
	await(t, "a first call", time.Minute, func() bool { return s.call(t.Context()) == nil })
	return s
}

var errWrongPayload = errors.New("the service returned another payload")

func (s grpcSystem) call(ctx context.Context) error {
	const size = 100
	reply, err := s.client.UnaryCall(ctx, &testpb.SimpleRequest{Payload: &testpb.Payload{Body: make([]byte, size)}})
	if err == nil && len(reply.GetPayload().GetBody()) != size {
		return errWrongPayload
	}
	return err
}

// cpu returns the CPU time of all processes in microseconds.
func (s grpcSystem) cpu(t testing.TB) (micros float64) {
	for _, p := range s.processes {
		micros += processCPU(t, p.PID())
	}
	return micros
}

// memory returns the resident memory of all processes and the sum of their peaks, in MB.
func (s grpcSystem) memory(t testing.TB) (now, peak float64) {
	for _, p := range s.processes {
		proc, err := procfs.NewProc(p.PID())
		require.NoError(t, err)
		status, err := proc.NewStatus()
		require.NoError(t, err)
		now += float64(status.VmRSS) / 1e6
		peak += float64(status.VmHWM) / 1e6
	}
	return now, peak
}

func measureGRPCCalls(t testing.TB, s grpcSystem) figures {
	var calls atomic.Int64
	var callers sync.WaitGroup
	errs := make([]error, 64)
	cpuBefore := s.cpu(t)
	began := time.Now()
	until := began.Add(500 * time.Millisecond)
	for i := range errs {
		callers.Go(func() {
			for errs[i] == nil && time.Now().Before(until) {
				errs[i] = s.call(t.Context())
				calls.Add(1)
			}
		})
	}
	callers.Wait()
	require.NoError(t, errors.Join(errs...))
	n := float64(calls.Load())
	return figures{"calls/s": n / time.Since(began).Seconds(), "node-cpu-µs/call": (s.cpu(t) - cpuBefore) / n}
}

func measureGRPCStream(t testing.TB, s grpcSystem) figures {
	const total, messageSize = 1 << 30, 256 << 10
	memoryBefore, _ := s.memory(t)
	cpuBefore := s.cpu(t)
	began := time.Now()
	stream, err := s.client.StreamingInputCall(t.Context())
	require.NoError(t, err)
	message := &testpb.StreamingInputCallRequest{Payload: &testpb.Payload{Body: make([]byte, messageSize)}}
	for sent := 0; sent < total && err == nil; sent += messageSize {
		err = stream.Send(message) // CloseAndRecv has the cause
	}
	reply, err := stream.CloseAndRecv()
	require.NoError(t, err)
	require.EqualValues(t, total, reply.GetAggregatedPayloadSize())
	_, peak := s.memory(t)
	const megabytes = total / 1e6
	return figures{"grown-MB": peak - memoryBefore, "MBs/s": megabytes / time.Since(began).Seconds(), "node-cpu-µs/MB": (s.cpu(t) - cpuBefore) / megabytes}
}
