package eventbridge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/eventbridge/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"holon/transport/events"
)

var errUnexpectedResponse = errors.New("the response does not come from the EventBridge API: check endpoint")

// hintByErrorCode says what an operator can do about an error code.
var hintByErrorCode = map[string]string{
	"UnrecognizedClientException":         "check the access key and the region",
	"InvalidSignatureException":           "check secret_access_key and the node's clock",
	"ExpiredTokenException":               "renew session_token",
	"NotAuthorizedForSourceException":     "allow this source, or change the outlet's source",
	"NotAuthorizedForDetailTypeException": "allow this topic as a detail type",
	"ThrottlingException":                 "to send faster, raise the account's quota",
}

// apiError has only the first line of the message: the further lines of a signature error repeat the request, with its session token.
func apiError(code, message string) error {
	hint := hintByErrorCode[code]
	if hint != "" {
		hint = " (" + hint + ")"
	}
	message, _, _ = strings.Cut(message, "\n")
	err := fmt.Errorf("EventBridge responded %s%s: %s", code, hint, message)
	if code == "ThrottlingException" {
		return events.Throttled(err, maxEntriesPerCall)
	}
	return err
}

// entryError returns the result of one entry. An unknown code makes the event wait, as it may be a fault of the account.
func entryError(result types.PutEventsResultEntry) error {
	code := aws.ToString(result.ErrorCode)
	switch code {
	case "":
		if aws.ToString(result.EventId) == "" {
			return errUnexpectedResponse
		}
		return nil
	case "MalformedDetail", "InvalidArgument", "RedactionFailure":
		return events.Refused(apiError(code, aws.ToString(result.ErrorMessage)))
	}
	return apiError(code, aws.ToString(result.ErrorMessage))
}

// callError returns why a whole call has failed, without the SDK's long preamble.
func callError(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("EventBridge has not responded in time")
	}
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("no response from EventBridge: %w", urlErr.Err)
	}
	if apiErr, ok := errors.AsType[smithy.APIError](err); ok && apiErr.ErrorCode() != "UnknownError" {
		return apiError(apiErr.ErrorCode(), apiErr.ErrorMessage())
	}
	if status := httpStatus(err); status != 0 {
		return fmt.Errorf("the endpoint responded %d %s, without a result of the EventBridge API", status, http.StatusText(status))
	}
	return err
}

// isEntryError reports whether a whole call has failed for the content of an entry.
func isEntryError(err error) bool {
	if errorCode(err) == "ValidationException" {
		return !strings.Contains(strings.ToLower(err.Error()), "eventbusname")
	}
	return httpStatus(err) == http.StatusRequestEntityTooLarge
}

func errorCode(err error) string {
	if apiErr, ok := errors.AsType[smithy.APIError](err); ok {
		return apiErr.ErrorCode()
	}
	return ""
}

// httpStatus is 0 if there was no response.
func httpStatus(err error) int {
	if response, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		return response.HTTPStatusCode()
	}
	return 0
}
