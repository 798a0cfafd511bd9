package tools

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"sync"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// firstVersionWithoutBatches is the first version of MCP that does not allow JSON-RPC batches.
const firstVersionWithoutBatches = "2025-06-18"

// mcpStream sits between a coding agent and the MCP library, and works around two behaviours of the library:
//   - The library ends the session at the first invalid line. So mcpStream responds to invalid lines itself.
//   - The library drops pending requests when the input ends. So mcpStream delays EOF until every request has a response.
type mcpStream struct {
	in *bufio.Reader
	// unread is the rest of the line that the library is reading.
	unread []byte

	mu              sync.Mutex
	changed         sync.Cond
	out             io.Writer
	pendingIDs      map[jsonrpc.ID]bool
	protocolVersion string
	closed          bool
}

func newMCPStream(in io.Reader, out io.Writer) *mcpStream {
	s := &mcpStream{in: bufio.NewReader(in), out: out, pendingIDs: make(map[jsonrpc.ID]bool)}
	s.changed.L = &s.mu
	return s
}

// Read returns the valid lines of the input. It responds to each invalid line with an error, and skips the line.
func (s *mcpStream) Read(p []byte) (int, error) {
	for len(s.unread) == 0 {
		line, err := s.readLine()
		if len(line) == 0 && err != nil {
			s.awaitResponses()
			return 0, err
		}
		if len(line) == 0 {
			continue
		}
		if refusal := s.validateAndTrackRequests(line); refusal == nil {
			line = append(line, '\n')
			s.unread = line
		} else if err := s.writeError(refusal); err != nil {
			return 0, err
		}
	}
	n := copy(p, s.unread)
	s.unread = s.unread[n:]
	return n, nil
}

// readLine returns the next line without surrounding space. It truncates a line that is too long.
func (s *mcpStream) readLine() (line []byte, err error) {
	for err = bufio.ErrBufferFull; errors.Is(err, bufio.ErrBufferFull); {
		var part []byte
		if part, err = s.in.ReadSlice('\n'); len(line) < mcp.DefaultMaxLineLength {
			line = append(line, part...)
		}
	}
	if len(line) >= mcp.DefaultMaxLineLength {
		return line, err
	}
	return bytes.TrimSpace(line), err
}

// validateAndTrackRequests validates one line of JSON-RPC input, and marks the requests in it as awaiting a response. If the line is invalid, it
// returns the error to send to the agent.
func (s *mcpStream) validateAndTrackRequests(line []byte) *jsonrpc.Error {
	invalid := func(format string, args ...any) *jsonrpc.Error {
		return &jsonrpc.Error{Code: jsonrpc.CodeInvalidRequest, Message: fmt.Sprintf(format, args...)}
	}
	if len(line) >= mcp.DefaultMaxLineLength {
		return invalid("the line is longer than %d bytes", mcp.DefaultMaxLineLength)
	}
	if err := json.Unmarshal(line, new(json.RawMessage)); err != nil {
		return &jsonrpc.Error{Code: jsonrpc.CodeParseError, Message: fmt.Sprintf("the line is not JSON (%v): send one JSON-RPC message on each line", err)}
	}
	messages := []json.RawMessage{line}
	if line[0] == '[' {
		messages = nil
		if json.Unmarshal(line, &messages) != nil || len(messages) == 0 {
			return invalid("the batch is empty")
		}
		if version := s.awaitResponses(); version >= firstVersionWithoutBatches {
			return invalid("version %s of the protocol has no batches: send one message on each line", version)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := make(map[jsonrpc.ID]bool)
	for _, raw := range messages {
		m, err := jsonrpc.DecodeMessage(raw)
		if err != nil {
			return invalid("the line is not a JSON-RPC 2.0 message: %v", err)
		}
		switch r, _ := m.(*jsonrpc.Request); {
		case r == nil, r.Method == "subscriptions/listen": // Nothing to wait for: this is a response, or a request that lasts as long as the session.
		case calls[r.ID] || s.pendingIDs[r.ID]:
			return invalid("a request with id %v is in progress: give each request its own id", r.ID.Raw())
		case r.IsCall():
			calls[r.ID] = true
		case r.Method == "notifications/cancelled":
			delete(s.pendingIDs, cancelledRequestID(r.Params)) // A cancelled request may get no response.
		}
	}
	maps.Copy(s.pendingIDs, calls)
	return nil
}

// cancelledRequestID returns the ID of the request that a cancellation names.
func cancelledRequestID(params json.RawMessage) jsonrpc.ID {
	var p mcp.CancelledParams
	_ = json.Unmarshal(params, &p)       // A missing ID cancels nothing.
	id, _ := jsonrpc.MakeID(p.RequestID) // An invalid ID cancels nothing either.
	return id
}

// writeError sends an error response with a null ID, as JSON-RPC requires if the request's ID is unknown.
func (s *mcpStream) writeError(rpcErr *jsonrpc.Error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return json.NewEncoder(s.out).Encode(map[string]any{"jsonrpc": "2.0", "id": nil, "error": rpcErr})
}

// awaitResponses waits until no request is pending or the stream is closed. It returns the negotiated protocol version.
func (s *mcpStream) awaitResponses() (version string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.pendingIDs) > 0 && !s.closed {
		s.changed.Wait()
	}
	return s.protocolVersion
}

// Write sends the agent one line from the MCP library, which holds a JSON-RPC message or a batch. Each response in the line marks its
// request as completed.
func (s *mcpStream) Write(line []byte) (int, error) {
	var messages []json.RawMessage
	if json.Unmarshal(line, &messages) != nil {
		messages = []json.RawMessage{line}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changed.Broadcast()
	for _, raw := range messages {
		m, _ := jsonrpc.DecodeMessage(raw) // The library has encoded the message, so it is valid.
		if r, ok := m.(*jsonrpc.Response); ok {
			delete(s.pendingIDs, r.ID)
			var agreed struct{ ProtocolVersion string }
			if json.Unmarshal(r.Result, &agreed) == nil && agreed.ProtocolVersion != "" {
				s.protocolVersion = agreed.ProtocolVersion
			}
		}
	}
	return s.out.Write(line)
}

// Close stops waiting for responses to the agent's pending requests. It does not close the input or the output.
func (s *mcpStream) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.changed.Broadcast()
	return nil
}
