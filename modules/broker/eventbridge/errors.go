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

// hintByErrorCode maps the API's error codes to advice for the operator.
var hintByErrorCode = map[string]string{
	"UnrecognizedClientException":         "check the access key and the region",
	"InvalidSignatureException":           "check secret_access_key and the node's clock",
	"ExpiredTokenException":               "renew session_token",
	"NotAuthorizedForSourceException":     "allow this source, or change the outlet's source",
	"NotAuthorizedForDetailTypeException": "allow this topic as a detail type",
	"ThrottlingException":                 "to send faster, raise the account's quota",
}

// apiError builds an error from the API's error code and the first line of its message. Further lines are dropped because they may
// repeat the request, including the session token.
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

// entryError returns the error for one entry of a PutEvents response, or nil if the entry was accepted. An unknown error code does not
// count towards the event's retry limit, because the AWS account may be at fault.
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

// shortenAPIError turns the error of a whole API call into a short one, without the SDK's long preamble.
func shortenAPIError(err error) error {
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

// isCausedByEntryContent reports whether a whole call has failed because of the content of one of its entries.
func isCausedByEntryContent(err error) bool {
	if errorCode(err) == "ValidationException" {
		return !strings.Contains(strings.ToLower(err.Error()), "eventbusname")
	}
	return httpStatus(err) == http.StatusRequestEntityTooLarge
}

// errorCode returns the API's error code in err, or "" if there is none.
func errorCode(err error) string {
	if apiErr, ok := errors.AsType[smithy.APIError](err); ok {
		return apiErr.ErrorCode()
	}
	return ""
}

// httpStatus returns the HTTP status in err, or 0 if there was no response.
func httpStatus(err error) int {
	if response, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		return response.HTTPStatusCode()
	}
	return 0
}
