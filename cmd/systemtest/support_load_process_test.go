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

// volleyVariable makes the test binary be the clients of a node: a volley is its standard input, a toll its output. They are a
// process of their own, so that they can have a core of their own, and speak HTTP by hand, so that one core of clients can ask
// more than one core of a node can answer.
const volleyVariable = "HOLON_TEST_VOLLEY"

// volley is what clients ask.
type volley struct {
	Address, Token, User string
	// Orders is how many of ten requests place an order; the others read an account.
	Orders int
	// Clients is how many connections there are. Without a Rate each asks again as soon as it is answered; with one, so many requests
	// come in a second, as far as there are connections that are not in use.
	Clients int
	Rate    float64
	// For is how long it lasts, 0 until the standard input ends.
	For time.Duration
	// Node is the process that they ask.
	Node int
}

// toll is what became of it.
type toll struct {
	Answered, Refused, Failed int
	// Trouble is how the first of the others ended.
	Trouble string
	// Median is how long the answered ones took, Turns how many others were answered meanwhile: that is the same when another
	// program has the machine for a while.
	Median time.Duration
	Turns  int64
	// CPU is the time that the node took, without that for opening connections.
	CPU time.Duration
}

// fireVolley is the process of the clients.
func fireVolley() error {
	var v volley
	if err := json.NewDecoder(os.Stdin).Decode(&v); err != nil {
		return err
	}
	t, err := v.fire()
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(t)
}

// shooter is one client.
type shooter struct {
	*volley
	conn  net.Conn
	in    *bufio.Reader
	toll  toll
	took  []time.Duration
	turns []int64
}

var shots, answers atomic.Int64

func (v *volley) fire() (sum toll, err error) {
	begin, over, come := make(chan struct{}), make(chan struct{}), make(chan struct{})
	if v.Rate == 0 {
		close(come)
	}
	all := make([]*shooter, v.Clients)
	var running, ready sync.WaitGroup
	ready.Add(v.Clients)
	for i := range all {
		s := &shooter{volley: v}
		all[i] = s
		running.Go(func() {
			defer s.hangUp()
			s.shoot(false)
			s.toll, s.took, s.turns = toll{}, nil, nil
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
					s.shoot(n%10 < v.Orders)
				}
			}
		})
	}
	ready.Wait()
	before, err := cpuTime(v.Node)
	close(begin)
	v.keepTime(come)
	after, late := cpuTime(v.Node)
	close(over)
	running.Wait()
	sum.CPU = after - before
	var took []time.Duration
	var turns []int64
	for _, s := range all {
		sum.Answered, sum.Refused, sum.Failed = sum.Answered+s.toll.Answered, sum.Refused+s.toll.Refused, sum.Failed+s.toll.Failed
		sum.Trouble = cmp.Or(sum.Trouble, s.toll.Trouble)
		took, turns = append(took, s.took...), append(turns, s.turns...)
	}
	if slices.Sort(took); len(took) > 0 {
		slices.Sort(turns)
		sum.Median, sum.Turns = took[len(took)/2], turns[len(turns)/2]
	}
	return sum, errors.Join(err, late)
}

// keepTime returns when the volley is over, and has requests come at their rate until then.
func (v *volley) keepTime(come chan<- struct{}) {
	over := make(chan struct{})
	if v.For > 0 {
		time.AfterFunc(v.For, func() { close(over) })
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

// shoot sends a request and counts what comes back.
func (s *shooter) shoot(order bool) {
	began, turn := time.Now(), answers.Load()
	code, err := s.ask(order)
	if err != nil || code > 201 {
		s.toll.Trouble = cmp.Or(s.toll.Trouble, fmt.Sprintf("order %t at %s after %s: %d %v", order, began.Format(time.TimeOnly), time.Since(began), code, err))
	}
	switch {
	case err != nil:
		s.hangUp()
		s.toll.Failed++
	case code == 200 || code == 201:
		s.toll.Answered++
		s.took, s.turns = append(s.took, time.Since(began)), append(s.turns, answers.Add(1)-turn)
	case code == 503:
		s.toll.Refused++
	default:
		s.toll.Failed++
	}
}

func (s *shooter) ask(order bool) (code int, err error) {
	if s.conn == nil {
		if s.conn, err = net.Dial("tcp", s.Address); err != nil {
			s.conn = nil
			return 0, err
		}
		s.in = bufio.NewReaderSize(s.conn, 4096)
	}
	line, body := "GET /users/"+s.User, ""
	if order {
		line, body = "POST /orders", oneBook
	}
	request := line + " HTTP/1.1\r\nHost: " + s.Address + "\r\nAuthorization: Bearer " + s.Token + "\r\n"
	if order {
		request += fmt.Sprintf("Content-Type: application/json\r\nIdempotency-Key: %d-%d\r\nContent-Length: %d\r\n", os.Getpid(), shots.Add(1), len(body))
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

func (s *shooter) hangUp() {
	if s.conn != nil {
		_ = s.conn.Close()
		s.conn = nil
	}
}
