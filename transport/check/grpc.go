package check

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"
)

// messagePrefix is the size of what comes before a gRPC message: a byte for compression, and four for the length.
const messagePrefix = 5

// probeGRPC calls grpc.health.v1.Health/Check.
func (p *prober) probeGRPC(ctx context.Context, t Target) error {
	message, err := proto.Marshal(&health.HealthCheckRequest{Service: t.GRPCService})
	if err != nil {
		return errors.New("the name of the gRPC service is not valid text")
	}
	body := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...) //nolint:gosec // a name is short
	req, err := t.request(ctx, http.MethodPost, health.Health_Check_FullMethodName, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("Te", "trailers")
	resp, err := p.http2.RoundTrip(req)
	if err != nil {
		return unanswered(err, "it accepts connections, but sends no HTTP/2 response (check the port, and whether it needs https)")
	}
	defer func() { _ = resp.Body.Close() }() // it has been read
	if body, err = io.ReadAll(io.LimitReader(resp.Body, read)); err != nil {
		return reason(err)
	}
	said := cmp.Or(resp.Trailer.Get("Grpc-Status"), resp.Header.Get("Grpc-Status"))
	code, err := strconv.ParseUint(said, 10, 8)
	var answer health.HealthCheckResponse
	switch {
	case err != nil:
		return fmt.Errorf("it answers a gRPC health check with HTTP status %d and no grpc-status", resp.StatusCode)
	case codes.Code(code) == codes.Unimplemented:
		return errors.New("it does not implement grpc.health.v1.Health: add that service to it, or use a tcp check")
	case codes.Code(code) == codes.NotFound:
		return fmt.Errorf("its gRPC health service does not know the service %q", t.GRPCService)
	case codes.Code(code) != codes.OK:
		return fmt.Errorf("it answers a gRPC health check with %s", codes.Code(code))
	case len(body) < messagePrefix || body[0] != 0 || proto.Unmarshal(body[messagePrefix:], &answer) != nil:
		return errors.New("its answer to a gRPC health check cannot be read")
	case answer.GetStatus() != health.HealthCheckResponse_SERVING:
		return fmt.Errorf("its gRPC health is %s", answer.GetStatus())
	}
	return nil
}
