package status

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"

	"holon/transport/runtime/causes"
)

// GRPCStatus lets a method of a grpc-go server return the error as it is. The client gets the code, the message and the hint, but not
// the cause. An ErrorInfo in the status's details has the error's name, and a BadRequest has the fields of [Error.WithField]. For an
// internal error with a cause, a RequestInfo has the error_id under which the node logs that cause.
//
// If the method wraps the error, grpc-go keeps the code, but sends the whole text with the cause.
func (e *Error) GRPCStatus() *grpcstatus.Status {
	e = From(e)
	details := e.grpcDetails()
	if e.Code == Internal && e.cause != nil {
		details = append(details, &errdetails.RequestInfo{RequestId: causes.Keep(e)})
	}
	s := grpcstatus.New(e.Code.GRPC(), e.messageWithHint())
	for _, detail := range details {
		if detailed, err := s.WithDetails(protoadapt.MessageV1Of(detail)); err == nil { // fails for text that is not UTF-8
			s = detailed
		}
	}
	return s
}

// As lets a handler of connect-go return the error as it is. It converts the error to a *connect.Error with the content of
// [Error.GRPCStatus], and to no other type.
func (e *Error) As(target any) bool {
	converted, ok := target.(**connect.Error)
	if !ok {
		return false
	}
	e = From(e)
	*converted = connect.NewError(connect.Code(e.Code.GRPC()), errors.New(e.messageWithHint()))
	for _, detail := range e.grpcDetails() {
		if encoded, err := connect.NewErrorDetail(detail); err == nil { // fails for text that is not UTF-8
			(*converted).AddDetail(encoded)
		}
	}
	return true
}

// messageWithHint returns the message of a gRPC status. grpc-go panics if a status with details has invalid UTF-8.
func (e *Error) messageWithHint() string {
	message := e.Message
	if hint := e.Details[DetailHint]; hint != "" {
		message += " (" + hint + ")"
	}
	return strings.ToValidUTF8(message, "\uFFFD")
}

// grpcDetails returns the error's name and fields as the standard details of a gRPC status.
func (e *Error) grpcDetails() []proto.Message {
	details := []proto.Message{&errdetails.ErrorInfo{Reason: e.Name()}}
	fields := e.Fields()
	if fields == nil {
		return details
	}
	invalid := new(errdetails.BadRequest)
	for _, field := range slices.Sorted(maps.Keys(fields)) {
		for _, message := range fields[field] {
			invalid.FieldViolations = append(invalid.FieldViolations, &errdetails.BadRequest_FieldViolation{Field: field, Description: message})
		}
	}
	return append(details, invalid)
}
