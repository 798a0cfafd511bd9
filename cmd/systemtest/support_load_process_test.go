package systemtest

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// loadProcessVariable makes the test binary run as a load generator. It reads a loadSpec from standard input, and writes a loadResult.
// The generator is a separate process so that it can have its own core. It writes HTTP by hand, so that one core of clients can
// saturate one core of a node.
const loadProcessVariable = "HOLON_TEST_VOLLEY"

// loadSpec describes the requests that the load process sends.
type loadSpec struct {
	Address, Token, User string
	// Orders is how many of ten requests place an order; the others read an account.
	Orders int
	// Clients is the number of connections. Without a Rate, each sends its next request as soon as it has a response. Rate is the
	// number of requests per second; a request is skipped if all connections are in use.
	Clients int
	Rate    float64
	// Duration is how long the load lasts. With 0 it lasts until the standard input ends.
	Duration time.Duration
	// NodePID is the process whose CPU time is measured.
	NodePID int
}

// loadResult is the output of the load process. Refused counts 503, and Failed all other errors.
type loadResult struct {
	Succeeded, Refused, Failed int
	// FirstFailure describes the first failed or refused request of one client.
	FirstFailure string
	// Median is the median latency of the successful requests. MedianTurns is the median number of responses that arrived during one
	// of them. Unlike the latency, it does not change when another program takes the CPU for a while.
	Median      time.Duration
	MedianTurns int64
	// CPU is the node's CPU time, without the time for opening connections.
	CPU time.Duration
}

// runLoadProcess is the main function of the load process.
func runLoadProcess() error {
	var v loadSpec
	if err := json.NewDecoder(os.Stdin).Decode(&v); err != nil {
		return err
	}
	t, err := v.run()
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(t)
}

// loadClient is one connection of the load process.
type loadClient struct {
	*loadSpec
	conn   net.Conn
	in     *bufio.Reader
	result loadResult
	took   []time.Duration
	turns  []int64
}

var ordersSent, responsesReceived atomic.Int64

func (v *loadSpec) run() (sum loadResult, err error) {
	begin, over, come := make(chan struct{}), make(chan struct{}), make(chan struct{})
	if v.Rate == 0 {
		close(come)
	}
	all := make([]*loadClient, v.Clients)
	var running, ready sync.WaitGroup
	ready.Add(v.Clients)
	for i := range all {
		s := &loadClient{loadSpec: v}
		all[i] = s
		running.Go(func() {
			defer s.close()
			s.sendAndCount(false)
			s.result, s.took, s.turns = loadResult{}, nil, nil
			ready.Done()
			<-begin
			for n := 7 * i; ; n++ {
				select {
				case <-over:
					return
				case <-come:
				}
				select {
				case <-over:
					return
				default:
					s.sendAndCount(n%10 < v.Orders)
				}
			}
		})
	}
	ready.Wait()
	before, err := cpuTime(v.NodePID)
	close(begin)
	v.pace(come)
	after, late := cpuTime(v.NodePID)
	close(over)
	running.Wait()
	sum.CPU = after - before
	var took []time.Duration
	var turns []int64
	for _, s := range all {
		sum.Succeeded, sum.Refused, sum.Failed = sum.Succeeded+s.result.Succeeded, sum.Refused+s.result.Refused, sum.Failed+s.result.Failed
		sum.FirstFailure = cmp.Or(sum.FirstFailure, s.result.FirstFailure)
		took, turns = append(took, s.took...), append(turns, s.turns...)
	}
	if slices.Sort(took); len(took) > 0 {
		slices.Sort(turns)
		sum.Median, sum.MedianTurns = took[len(took)/2], turns[len(turns)/2]
	}
	return sum, errors.Join(err, late)
}

// pace sends on come at the load's rate, and returns when the load is over.
func (v *loadSpec) pace(come chan<- struct{}) {
	over := make(chan struct{})
	if v.Duration > 0 {
		time.AfterFunc(v.Duration, func() { close(over) })
	} else {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			close(over)
		}()
	}
	if v.Rate == 0 {
		<-over
		return
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	began, sent := time.Now(), 0
	for {
		var now time.Time
		select {
		case now = <-tick.C:
		case <-over:
			return
		}
		for ; sent < int(now.Sub(began).Seconds()*v.Rate); sent++ {
			select {
			case come <- struct{}{}:
			default: // all connections are in use
			}
		}
	}
}

// sendAndCount sends a request and counts its result.
func (s *loadClient) sendAndCount(order bool) {
	began, turn := time.Now(), responsesReceived.Load()
	code, err := s.roundTrip(order)
	if err != nil || code > 201 {
		s.result.FirstFailure = cmp.Or(s.result.FirstFailure, fmt.Sprintf("order %t at %s after %s: %d %v", order, began.Format(time.TimeOnly), time.Since(began), code, err))
	}
	switch {
	case err != nil:
		s.close()
		s.result.Failed++
	case code == 200 || code == 201:
		s.result.Succeeded++
		s.took, s.turns = append(s.took, time.Since(began)), append(s.turns, responsesReceived.Add(1)-turn)
	case code == 503:
		s.result.Refused++
	default:
		s.result.Failed++
	}
}

func (s *loadClient) roundTrip(order bool) (code int, err error) {
	if s.conn == nil {
		if s.conn, err = net.Dial("tcp", s.Address); err != nil {
			s.conn = nil
			return 0, err
		}
		s.in = bufio.NewReaderSize(s.conn, 4096)
	}
	line, body := "GET /users/"+s.User, ""
	if order {
		line, body = "POST /orders", oneBookOrder
	}
	request := line + " HTTP/1.1\r\nHost: " + s.Address + "\r\nAuthorization: Bearer " + s.Token + "\r\n"
	if order {
		request += fmt.Sprintf("Content-Type: application/json\r\nIdempotency-Key: %d-%d\r\nContent-Length: %d\r\n", os.Getpid(), ordersSent.Add(1), len(body))
	}
	if _, err := io.WriteString(s.conn, request+"\r\n"+body); err != nil {
		return 0, err
	}
	length := int64(0)
	for {
		line, err := s.in.ReadSlice('\n')
		switch {
		case err != nil:
			return 0, err
		case len(line) <= 2:
			_, err := io.CopyN(io.Discard, s.in, length)
			return code, err
		case code == 0:
			if code, err = strconv.Atoi(string(line[9:12])); err != nil {
				return 0, err
			}
		case bytes.HasPrefix(line, []byte("Content-Length: ")):
			if length, err = strconv.ParseInt(string(bytes.TrimSpace(line[16:])), 10, 64); err != nil {
				return 0, err
			}
		}
	}
}

func (s *loadClient) close() {
	if s.conn != nil {
		_ = s.conn.Close()
		s.conn = nil
	}
}
