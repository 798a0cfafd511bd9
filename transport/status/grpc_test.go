package status_test

import (
	"errors"
	"fmt"
	"testing"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"holon/transport/status"
)

func TestErrorKeepsItsMeaningInGRPCAndConnect(t *testing.T) {
	t.Parallel()
	err := status.New(status.Invalid, "bad_address", "the address is wrong").With(status.DetailHint, "correct it").
		WithField("zip", "is too short").WithCause(errors.New("a secret"))
	const message = "the address is wrong (correct it)"
	details := []proto.Message{
		&errdetails.ErrorInfo{Reason: "bad_address"},
		&errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: "zip", Description: "is too short"}}},
	}

	byGRPC := grpcstatus.Convert(err)
	require.Equal(t, codes.InvalidArgument, byGRPC.Code())
	require.Equal(t, message, byGRPC.Message())
	require.Len(t, byGRPC.Details(), len(details))

	byConnect, ok := errors.AsType[*connect.Error](fmt.Errorf("wrapped: %w", err))
	require.True(t, ok)
	require.Equal(t, connect.CodeInvalidArgument, byConnect.Code())
	require.Equal(t, message, byConnect.Message())
	require.Len(t, byConnect.Details(), len(details))

	for i, want := range details {
		require.True(t, proto.Equal(want, byGRPC.Details()[i].(proto.Message)), "%v", byGRPC.Details()[i])
		got, err := byConnect.Details()[i].Value()
		require.NoError(t, err)
		require.True(t, proto.Equal(want, got), "%v", got)
	}
}

func TestGRPCStatusCanBeEncodedWhateverItsText(t *testing.T) {
	t.Parallel()
	_, err := proto.Marshal(status.New(status.NotFound, "", "no %s", "\xff").WithField("\xff", "\xff").GRPCStatus().Proto())
	require.NoError(t, err)
}

func TestNilErrorIsInternalInGRPCAndConnect(t *testing.T) {
	t.Parallel()
	var typedNil *status.Error
	require.Equal(t, codes.Internal, grpcstatus.Code(typedNil))
	require.Equal(t, connect.CodeInternal, connect.CodeOf(typedNil))
}
