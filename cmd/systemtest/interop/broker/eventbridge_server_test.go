package broker_test

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/eventbridge"
	"github.com/aws/aws-sdk-go-v2/service/eventbridge/types"

	"holon/modules/broker"
)

// init keeps the tests and their child processes from using this machine's AWS settings or instance metadata.
func init() {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			_ = os.Unsetenv(name)
		}
	}
	_ = os.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	_ = os.Setenv("AWS_CONFIG_FILE", os.DevNull)
	_ = os.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
}

const (
	eventbridgeRegion = "eu-central-1"
	eventbridgeKeyID  = "AKIDOFTHETESTS"
	eventbridgeSecret = "the-secret-of-the-tests"
	// eventbridgeTemporaryID has the same secret, and also requires eventbridgeToken.
	eventbridgeTemporaryID = "ASIAOFTHETESTS"
	eventbridgeToken       = "the-token-of-the-tests"
	eventbridgeARN         = "arn:aws:events:" + eventbridgeRegion + ":123456789012:event-bus/"
)

// eventbridgeServer is a mock of PutEvents and DescribeEventBus, as AWS's API reference describes them.
type eventbridgeServer struct {
	*restartableHTTP

	mu        sync.Mutex
	buses     map[string]*recordedEvents
	calls     map[string]int
	lastEntry eventbridgeEntry
	// failCalls maps an operation to the error code for all its calls. failEntries does the same for the entries of an event key.
	failCalls, failEntries map[string]string
}

type eventbridgeEntry struct {
	EventBusName, Source, DetailType, Detail, TraceHeader string
	Time                                                  float64
}

type eventbridgeError struct {
	Type    string `json:"__type"`
	Message string `json:"message"`
}

type eventbridgeResult struct {
	EventID      string `json:"EventId,omitempty"`
	ErrorCode    string `json:",omitempty"`
	ErrorMessage string `json:",omitempty"`
}

func startEventBridge(t testing.TB) brokerServer { return newEventBridge(t) }

func newEventBridge(t testing.TB) *eventbridgeServer {
	t.Helper()
	s := &eventbridgeServer{buses: map[string]*recordedEvents{}, calls: map[string]int{}}
	s.restartableHTTP = startRestartableHTTP(t, s)
	return s
}

// withLock calls do while holding the lock on the server's state.
func (s *eventbridgeServer) withLock(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

func (s *eventbridgeServer) countCalls(operation string) (n int) {
	s.withLock(func() { n = s.calls[operation] })
	return n
}

func (s *eventbridgeServer) createBus(name string) *recordedEvents {
	record := &recordedEvents{}
	s.withLock(func() { s.buses[name] = record })
	return record
}

// settings returns an outlet's YAML group with the test credentials, followed by the settings in more.
func (s *eventbridgeServer) settings(bus, more string) string {
	return fmt.Sprintf(`eventbridge: {bus: %q, region: %s, endpoint: "http://%s", access_key_id: %s, secret_access_key: %s%s}`,
		bus, eventbridgeRegion, s.addr, eventbridgeKeyID, eventbridgeSecret, strings.TrimSuffix(", "+more, ", "))
}

func (s *eventbridgeServer) target(testing.TB) outletTarget {
	bus := "bus-" + rand.Text()
	record := s.createBus(bus)
	return outletTarget{
		settings: s.settings(bus, ""),
		received: record.received,
		refuse:   record.refuse,
		sendBare: func(ctx context.Context, all []broker.Event) error { return s.sendBare(ctx, bus, all) },
	}
}

func (s *eventbridgeServer) sendBare(ctx context.Context, bus string, all []broker.Event) error {
	connections := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	defer connections.CloseIdleConnections()
	client := api.New(api.Options{
		Region: eventbridgeRegion, BaseEndpoint: aws.String("http://" + s.addr), HTTPClient: connections,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: eventbridgeKeyID, SecretAccessKey: eventbridgeSecret}, nil
		}),
	})
	return runEightAtOnce((len(all)+9)/10, func(i int) error {
		var input api.PutEventsInput
		for _, e := range all[i*10 : min(i*10+10, len(all))] {
			input.Entries = append(input.Entries, types.PutEventsRequestEntry{
				EventBusName: &bus, Source: aws.String(e.Attributes["source"]), DetailType: aws.String(e.Type()), Detail: aws.String(string(e.Structured())),
			})
		}
		out, err := client.PutEvents(ctx, &input)
		if err == nil && out.FailedEntryCount > 0 {
			return fmt.Errorf("%d entries failed", out.FailedEntryCount)
		}
		return err
	})
}

func (s *eventbridgeServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	response := s.call(r, body)
	w.Header().Set("Content-Type", "application/x-amz-json-1.1")
	if failure, ok := response.(*eventbridgeError); ok {
		w.WriteHeader(cmp.Or(map[string]int{"InternalException": 500, "ServiceUnavailable": 503}[failure.Type], http.StatusBadRequest))
	}
	_ = json.NewEncoder(w).Encode(response)
}

func (s *eventbridgeServer) call(r *http.Request, body []byte) any {
	if failure := eventbridgeAuthenticate(r, body); failure != nil {
		return failure
	}
	var input struct {
		Name    string
		Entries []eventbridgeEntry
	}
	if r.Method != http.MethodPost || r.Header.Get("Content-Type") != "application/x-amz-json-1.1" || json.Unmarshal(body, &input) != nil {
		return &eventbridgeError{"SerializationException", "The request is not JSON 1.1."}
	}
	operation := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AWSEvents.")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[operation]++
	switch name := strings.TrimPrefix(input.Name, eventbridgeARN); {
	case s.failCalls[operation] != "":
		return &eventbridgeError{s.failCalls[operation], "The test fails this call."}
	case operation == "PutEvents":
		return s.putEvents(input.Entries)
	case operation != "DescribeEventBus":
		return &eventbridgeError{"UnknownOperationException", operation}
	case s.buses[name] == nil:
		return &eventbridgeError{"ResourceNotFoundException", "Event bus " + name + " does not exist."}
	default:
		return map[string]string{"Name": name, "Arn": eventbridgeARN + name}
	}
}

func (s *eventbridgeServer) putEvents(entries []eventbridgeEntry) any {
	size := 0
	for _, e := range entries {
		if size += len(e.Source) + len(e.DetailType) + len(e.Detail); e.Time != 0 {
			size += 14
		}
		if len(e.DetailType) > 128 || len(e.TraceHeader) > 500 {
			return &eventbridgeError{"ValidationException", "A member of an entry is too long."}
		}
	}
	switch {
	case len(entries) < 1 || len(entries) > 10:
		return &eventbridgeError{"ValidationException", "Entries must have 1 to 10 members."}
	case size >= 1<<20:
		return &eventbridgeError{"ValidationException", "Total size of the entries in the request is over the limit."}
	}
	results, failed := make([]eventbridgeResult, len(entries)), 0
	for i, e := range entries {
		if code := s.putEntry(e); code != "" {
			results[i], failed = eventbridgeResult{ErrorCode: code, ErrorMessage: "This entry has failed."}, failed+1
		} else {
			results[i].EventID = rand.Text()
		}
	}
	return map[string]any{"Entries": results, "FailedEntryCount": failed}
}

func (s *eventbridgeServer) putEntry(entry eventbridgeEntry) (errorCode string) {
	s.lastEntry = entry
	e, err := broker.Message{ContentType: broker.StructuredType, Body: []byte(entry.Detail)}.Event()
	switch bus := s.buses[strings.TrimPrefix(entry.EventBusName, eventbridgeARN)]; {
	case entry.Source == "" || entry.DetailType == "" || entry.Detail == "":
		return "InvalidArgument"
	case strings.HasPrefix(entry.Source, "aws."):
		return "NotAuthorizedForSourceException"
	case err != nil:
		return "MalformedDetail"
	case s.failEntries[e.Key()] != "":
		return s.failEntries[e.Key()]
	case bus != nil && !bus.recordUnlessRefused(e):
		return "InvalidArgument"
	}
	return "" // EventBridge also reports success for an unknown bus, and drops the event
}

var eventbridgeAuthorization = regexp.MustCompile(`^AWS4-HMAC-SHA256 Credential=(\w+)/\S+, SignedHeaders=(\S+), Signature=(\w+)$`)

// eventbridgeAuthenticate checks Signature Version 4, without the SDK.
func eventbridgeAuthenticate(r *http.Request, body []byte) *eventbridgeError {
	parts := eventbridgeAuthorization.FindStringSubmatch(r.Header.Get("Authorization"))
	if parts == nil {
		return &eventbridgeError{"MissingAuthenticationTokenException", "Missing Authentication Token"}
	}
	id, signed, signature := parts[1], parts[2], parts[3]
	if token, known := map[string]string{eventbridgeKeyID: "", eventbridgeTemporaryID: eventbridgeToken}[id]; !known || token != r.Header.Get("X-Amz-Security-Token") {
		return &eventbridgeError{"UnrecognizedClientException", "The security token included in the request is invalid."}
	}
	stamp := r.Header.Get("X-Amz-Date")
	if at, err := time.Parse("20060102T150405Z", stamp); err != nil || time.Since(at).Abs() > 5*time.Minute {
		return &eventbridgeError{"InvalidSignatureException", "Signature expired."}
	}
	r.Header.Set("Host", r.Host)
	canonical := r.Method + "\n" + r.URL.EscapedPath() + "\n" + r.URL.RawQuery + "\n"
	for name := range strings.SplitSeq(signed, ";") {
		canonical += name + ":" + strings.Join(strings.Fields(r.Header.Get(name)), " ") + "\n"
	}
	canonical += fmt.Sprintf("\n%s\n%x", signed, sha256.Sum256(body))
	scope := []string{stamp[:8], eventbridgeRegion, "events", "aws4_request"}
	toSign := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", stamp, strings.Join(scope, "/"), sha256.Sum256([]byte(canonical)))
	sum := []byte("AWS4" + eventbridgeSecret)
	for _, text := range append(scope, toSign) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(text))
		sum = mac.Sum(nil)
	}
	if fmt.Sprintf("%x", sum) != signature {
		return &eventbridgeError{"InvalidSignatureException", "The signature does not match.\n\nThe canonical request should have been\n" + canonical}
	}
	return nil
}
