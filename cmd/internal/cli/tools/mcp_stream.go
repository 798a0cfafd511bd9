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

// firstVersionWithoutBatches is the first version of the protocol without batches.
const firstVersionWithoutBatches = "2025-06-18"

// agentStream stands between an agent and the MCP library, which ends a session at the first bad line, and drops the requests in progress
// at the end of input. The stream answers bad lines itself, and holds the end of input back until each request has its response.
type agentStream struct {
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

func newAgentStream(in io.Reader, out io.Writer) *agentStream {
	s := &agentStream{in: bufio.NewReader(in), out: out, pendingIDs: make(map[jsonrpc.ID]bool)}
	s.changed.L = &s.mu
	return s
}

// Read returns only lines that are messages.
func (s *agentStream) Read(p []byte) (int, error) {
	for len(s.unread) == 0 {
		line, err := s.readLine()
		if len(line) == 0 && err != nil {
			s.awaitResponses()
			return 0, err
		}
		if len(line) == 0 {
			continue
		}
		if refusal := s.acceptLine(line); refusal == nil {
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

// readLine returns the next line without the space around it. It drops the rest of one that is too long.
func (s *agentStream) readLine() (line []byte, err error) {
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

// acceptLine notes the requests of a line, or says why the line is refused.
func (s *agentStream) acceptLine(line []byte) *jsonrpc.Error {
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
		case r == nil, r.Method == "subscriptions/listen": // which lasts as long as the session
		case calls[r.ID] || s.pendingIDs[r.ID]:
			return invalid("a request with id %v is in progress: give each request its own id", r.ID.Raw())
		case r.IsCall():
			calls[r.ID] = true
		case r.Method == "notifications/cancelled":
			delete(s.pendingIDs, cancelledID(r.Params)) // it may get no response
		}
	}
	maps.Copy(s.pendingIDs, calls)
	return nil
}

func cancelledID(params json.RawMessage) jsonrpc.ID {
	var p mcp.CancelledParams
	_ = json.Unmarshal(params, &p)       // without an id it cancels nothing
	id, _ := jsonrpc.MakeID(p.RequestID) // nor with a wrong one
	return id
}

// writeError answers with the id null, as JSON-RPC demands where the id of a request is unknown.
func (s *agentStream) writeError(rpcErr *jsonrpc.Error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return json.NewEncoder(s.out).Encode(map[string]any{"jsonrpc": "2.0", "id": nil, "error": rpcErr})
}

// awaitResponses waits until no request is in progress, and returns the version of the protocol that was agreed.
func (s *agentStream) awaitResponses() (version string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.pendingIDs) > 0 && !s.closed {
		s.changed.Wait()
	}
	return s.protocolVersion
}

// Write takes one line from the library: a message or a batch.
func (s *agentStream) Write(line []byte) (int, error) {
	var messages []json.RawMessage
	if json.Unmarshal(line, &messages) != nil {
		messages = []json.RawMessage{line}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changed.Broadcast()
	for _, raw := range messages {
		m, _ := jsonrpc.DecodeMessage(raw) // the library has encoded it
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

// Close ends the wait for responses. Input and output outlive the session.
func (s *agentStream) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.changed.Broadcast()
	return nil
}
