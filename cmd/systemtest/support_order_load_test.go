package systemtest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// orderLoad is the load of the system tests: customers who place, read and cancel orders while a test disturbs the nodes.
// It records every response, and requireExact compares that record with what the nodes have stored.
//
// A response of 4xx fails the test at once. Which other failures are acceptable is for each test to say, with requireNoFailures
// or requireNone.
type orderLoad struct {
	loadOptions
	t        testing.TB
	client   *http.Client
	accounts []*loadAccount
	// stop ends the load and waits for the visits that have begun, with their retries. It may be called again.
	stop func()

	mu       sync.Mutex
	gateways []string
	// purchases are all orders that customers have asked for. The price of each is its position, counted from 1. So a stored order
	// can be traced to its purchase even if no response has named it.
	purchases []*purchase
	// responses are those since the last start, and statuses counts them by their status.
	responses []loadResponse
	statuses  map[int]int
}

// loadOptions shape a load. The zero value is a light load of customers who retry.
type loadOptions struct {
	// mix is what the customers do, in turn. The default is retryingMix.
	mix []customerVisit
	// perSecond is how many visits begin each second (default 50), burst how many of them begin together (default 1).
	perSecond, burst int
	// maxClients limits the visits in progress (default 8). A visit that is due while all clients wait is skipped.
	maxClients int
	// signUps is the number of accounts (default 1).
	signUps int
	// allowMissingOrders accepts 404 for a cancellation, as a restore may have removed the order. requireExact checks that it was allowed to.
	allowMissingOrders bool
	// noResend keeps Go's HTTP client from sending a POST again by itself when a connection closes.
	noResend bool
	// dial replaces the client's dialer.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

const (
	// saturatingRate is a rate that keeps writes in progress at all times. It starves other tests, so use it for a number of orders only.
	saturatingRate = 1000
	// unlimitedClients keeps the rate up however many requests wait.
	unlimitedClients = 1 << 20
)

// streamLoad sends 200 requests a second. Half of them are orders without an idempotency key, which nobody may repeat.
var streamLoad = loadOptions{mix: []customerVisit{listOrders, orderWithoutKey}, perSecond: 200, maxClients: unlimitedClients, noResend: true}

// burstLoad has 16 customers come at once, so that their writes share commits.
func burstLoad() loadOptions {
	o := loadOptions{mix: variedMix, perSecond: 80, burst: 16, maxClients: 64, signUps: 4}
	if testenv.Proving() {
		o.perSecond = 160
	}
	return o
}

// loadAccount is a customer who has signed in.
type loadAccount struct {
	id, email, token string
	// last is the purchase that was acknowledged last.
	last atomic.Pointer[purchase]
}

// purchase is what a customer knows about an order that they have asked for.
type purchase struct {
	body, key string
	// id is the order's id. It is empty until a 201 acknowledges the order.
	id string
	// placed and cancelled are the times of the requests that were acknowledged, or zero.
	placed, cancelled period
	// unknown is set when a request ended with neither 201 nor 503, so that the order may exist.
	unknown bool
}

// loadResponse is the result of one request. Its code is 0 if the connection broke.
type loadResponse struct {
	apiResponse
	period
	method, path string
}

func (r loadResponse) failed() bool { return r.code != 200 && r.code != 201 }

func (r loadResponse) String() string {
	return fmt.Sprintf("%s %s at %s, after %s: %d %s", r.method, r.path, r.began.Format("15:04:05.000"), r.ended.Sub(r.began).Round(time.Millisecond), r.code, r.body)
}

// period is the time in which something happened.
type period struct{ began, ended time.Time }

// timed calls do and returns when it ran.
func timed(do func()) period {
	began := time.Now()
	do()
	return period{began, time.Now()}
}

// restoreLoss is what a restore undoes: all that was committed between the backup and the stop of the node.
type restoreLoss struct{ backup, stop period }

// possible and certain report whether the restore may, or must, undo a request that was acknowledged.
func (l restoreLoss) possible(request period) bool {
	return request.ended.After(l.backup.began) && request.began.Before(l.stop.ended)
}

func (l restoreLoss) certain(request period) bool {
	return request.began.After(l.backup.ended) && request.ended.Before(l.stop.began)
}

var accountsMade atomic.Int64

// newLoad signs the customers up and places one order for each. It sends nothing more until start.
func newLoad(t testing.TB, o loadOptions, gateways ...string) *orderLoad {
	t.Helper()
	o.perSecond, o.burst, o.maxClients = cmp.Or(o.perSecond, 50), cmp.Or(o.burst, 1), cmp.Or(o.maxClients, 8)
	if o.mix == nil {
		o.mix = retryingMix
	}
	// The client closes spare connections before the gateway does, or a request could meet a connection that is closing.
	pool := &http.Transport{DialContext: o.dial, MaxIdleConnsPerHost: 1000, IdleConnTimeout: time.Second}
	l := &orderLoad{loadOptions: o, t: t, client: &http.Client{Transport: pool}, stop: func() {}, gateways: gateways, statuses: map[int]int{}}
	if o.noResend {
		l.client.Transport = noResendTransport{pool}
	}
	t.Cleanup(func() { l.stop(); pool.CloseIdleConnections() })
	for range cmp.Or(o.signUps, 1) {
		p, a := &apiClient{t: t, url: gateways[0], client: l.client}, &loadAccount{email: fmt.Sprintf("customer%d@example.com", accountsMade.Add(1))}
		a.id = p.register(a.email)
		a.token = p.token
		l.accounts = append(l.accounts, a)
		require.NotNil(t, l.orderWithRetries(a), "the first order has failed: %s", l)
	}
	return l
}

// noResendTransport sends each request with a body that cannot be read a second time.
type noResendTransport struct{ http.RoundTripper }

func (u noResendTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	once := *r
	once.GetBody = nil
	return u.RoundTripper.RoundTrip(&once)
}

// startLoad is newLoad and start.
func startLoad(t testing.TB, o loadOptions, gateways ...string) *orderLoad {
	t.Helper()
	l := newLoad(t, o, gateways...)
	l.start()
	return l
}

// start sends the customers until stop or the end of the test. It forgets the earlier responses, but not the orders.
func (l *orderLoad) start() {
	l.responses, l.statuses = nil, map[int]int{}
	stopped, clients := make(chan struct{}), make(chan struct{}, l.maxClients)
	var running sync.WaitGroup
	l.stop = sync.OnceFunc(func() { close(stopped); running.Wait() })
	running.Go(func() {
		for n, due := 0, time.Now(); ; due = due.Add(l.interval(l.burst)) {
			select {
			case <-stopped:
				return
			case <-time.After(time.Until(due)): // a ticker would drop visits on a busy machine
			}
			for range min(l.burst, cap(clients)-len(clients)) {
				next, account := l.mix[n%len(l.mix)], l.accounts[n/len(l.mix)%len(l.accounts)]
				n++
				clients <- struct{}{}
				running.Go(func() { next(l, account); <-clients })
			}
		}
	})
}

// interval is the time in which so many visits begin.
func (l *orderLoad) interval(visits int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Duration(visits) * time.Second / time.Duration(l.perSecond)
}

func (l *orderLoad) setRate(perSecond int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.perSecond = perSecond
}

// setGateway sends all further requests to a new address.
func (l *orderLoad) setGateway(url string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gateways = []string{url}
}

// clientOf returns a client of the first gateway for an account. The load does not record the requests that a test makes with it.
func (l *orderLoad) clientOf(a *loadAccount) *apiClient {
	l.mu.Lock()
	defer l.mu.Unlock()
	return &apiClient{t: l.t, url: l.gateways[0], token: a.token, client: l.client}
}

// customer returns the client of the first account.
func (l *orderLoad) customer() *apiClient { return l.clientOf(l.accounts[0]) }

// customerVisit is one thing that a customer does.
type customerVisit func(*orderLoad, *loadAccount)

var (
	// retryingMix repeats each request under its idempotency key until it succeeds, and cancels every third order.
	retryingMix = []customerVisit{orderAndCancel, orderUntilPlaced, orderUntilPlaced}
	// singleAttemptMix repeats no request.
	singleAttemptMix = []customerVisit{cancelLast, orderWithoutKey, orderWithKey, readLast, orderWithKey, orderWithoutKey, readAccount, orderWithoutKey, orderWithKey, orderWithoutKey}
	// variedMix has customers who retry and customers who give up.
	variedMix = []customerVisit{orderAndCancel, readLast, orderUntilPlaced, orderWithoutKey, orderUntilPlaced, listOrders, orderWithKey, orderUntilPlaced, doubleClick}
)

func orderUntilPlaced(l *orderLoad, a *loadAccount) { l.orderWithRetries(a) }
func orderWithKey(l *orderLoad, a *loadAccount)     { l.place(a, l.newPurchase(true)) }
func orderWithoutKey(l *orderLoad, a *loadAccount)  { l.place(a, l.newPurchase(false)) }
func cancelLast(l *orderLoad, a *loadAccount)       { l.cancel(a, a.last.Load()) }
func readLast(l *orderLoad, a *loadAccount)         { l.send(a, 200, "GET", a.lastOrderPath(), "", "") }
func readAccount(l *orderLoad, a *loadAccount)      { l.send(a, 200, "GET", "/users/"+a.id, "", "") }

func listOrders(l *orderLoad, a *loadAccount) {
	l.retry(func() bool { return l.send(a, 200, "GET", "/orders?limit=5", "", "").code == 200 })
}

func orderAndCancel(l *orderLoad, a *loadAccount) {
	if p := l.orderWithRetries(a); p != nil {
		l.retry(func() bool { return l.cancel(a, p) })
	}
}

// doubleClick sends one order twice at once, and then a third time.
func doubleClick(l *orderLoad, a *loadAccount) {
	p := l.newPurchase(true)
	var clicks sync.WaitGroup
	for range 2 {
		clicks.Go(func() { l.place(a, p) })
	}
	clicks.Wait()
	l.place(a, p)
}

func (a *loadAccount) lastOrderPath() string { return "/orders/" + a.last.Load().id }

func (l *orderLoad) newPurchase(withKey bool) *purchase {
	l.mu.Lock()
	defer l.mu.Unlock()
	price := len(l.purchases) + 1
	p := &purchase{body: fmt.Sprintf(`{"currency":%q,"items":[{"sku":"book-1","quantity":1,"unit_price":%d}]}`, []string{"EUR", "JPY"}[price%2], price)}
	if withKey {
		p.key = fmt.Sprint("order-", price)
	}
	l.purchases = append(l.purchases, p)
	return p
}

// orderWithRetries places a new order. It returns nil only if the test has failed or ended.
func (l *orderLoad) orderWithRetries(a *loadAccount) *purchase {
	p := l.newPurchase(true)
	if !l.retry(func() bool { return l.place(a, p) }) {
		return nil
	}
	return p
}

// requireOrder places one more order, which must succeed at the first attempt.
func (l *orderLoad) requireOrder() {
	l.t.Helper()
	require.True(l.t, l.place(l.accounts[0], l.newPurchase(false)), "the order has failed: %s", l)
}

// place sends a purchase once, and reports whether it was acknowledged.
func (l *orderLoad) place(a *loadAccount, p *purchase) bool {
	r := l.send(a, 201, "POST", "/orders", p.body, p.key)
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.code != 201 {
		p.unknown = p.unknown || r.code != 503
		return false
	}
	if id := r.field(l.t, "id"); p.id == "" {
		p.id, p.placed = id, r.period
		a.last.Store(p)
	} else if id != p.id {
		l.t.Errorf("the key %s was answered with two orders, %s and %s", p.key, p.id, id)
	}
	return true
}

// cancel sends a cancellation once, and reports whether the response is final.
func (l *orderLoad) cancel(a *loadAccount, p *purchase) bool {
	r := l.send(a, 200, "POST", "/orders/"+p.id+"/cancel", "", "cancel-"+p.id)
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.code == 200 {
		p.cancelled = r.period
	}
	return r.code == 200 || r.code == 404
}

// send makes one request to any gateway, and records the response. The request must get the wanted status, or fail by the server's fault.
func (l *orderLoad) send(a *loadAccount, want int, method, path, body, key string) loadResponse {
	p := l.clientOf(a)
	l.mu.Lock()
	p.url = l.gateways[rand.IntN(len(l.gateways))]
	l.mu.Unlock()
	var headers []string
	if key != "" {
		headers = []string{"Idempotency-Key", key}
	}
	r := loadResponse{method: method, path: path}
	r.period = timed(func() {
		var err error
		if r.apiResponse, err = p.send(method, path, body, headers...); err != nil {
			r.body = []byte(err.Error())
		}
	})
	missingOrder := l.allowMissingOrders && want == 200 && r.code == 404
	if r.code != want && r.code != 0 && r.code < 500 && !missingOrder {
		l.t.Errorf("%s", r)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.responses = append(l.responses, r)
	l.statuses[r.code]++
	return r
}

// retry calls attempt until it succeeds, or the test fails or ends. The clients retry at about the load's rate at first, and then more slowly.
func (l *orderLoad) retry(attempt func() bool) bool {
	backoff := l.interval(l.maxClients)
	for began := time.Now(); !attempt(); {
		if time.Since(began) > time.Minute {
			l.t.Errorf("a customer has retried for a minute: %s", l)
		}
		if l.t.Failed() {
			return false
		}
		backoff = min(backoff+backoff/8, 250*time.Millisecond)
		select {
		case <-l.t.Context().Done():
			return false
		case <-time.After(backoff/2 + rand.N(backoff)):
		}
	}
	return true
}

// awaitOrders waits until n more orders are acknowledged.
func (l *orderLoad) awaitOrders(n int) {
	l.t.Helper()
	l.awaitStatus(201, n)
}

// awaitStatus waits for n more responses with a status.
func (l *orderLoad) awaitStatus(status, n int) {
	l.t.Helper()
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.statuses[status]
	}
	want := count() + n
	require.Eventually(l.t, func() bool { return count() >= want || l.t.Failed() }, time.Minute, 5*time.Millisecond, "too few responses are %d: %s", status, l)
	require.False(l.t, l.t.Failed(), "%s", l)
}

// String sums up the responses since the last start.
func (l *orderLoad) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.responses) == 0 {
		return "no responses"
	}
	var longest time.Duration
	for _, r := range l.responses {
		longest = max(longest, r.ended.Sub(r.began))
	}
	took := l.responses[len(l.responses)-1].ended.Sub(l.responses[0].began)
	return fmt.Sprintf("%d requests (%.0f/s), by status %v, longest wait %s",
		len(l.responses), float64(len(l.responses))/took.Seconds(), l.statuses, longest.Round(time.Millisecond))
}

// requireNone fails the test if a response since the last start matches.
func (l *orderLoad) requireNone(what string, matches func(loadResponse) bool) {
	l.t.Helper()
	l.mu.Lock()
	found := slices.DeleteFunc(slices.Clone(l.responses), func(r loadResponse) bool { return !matches(r) })
	l.mu.Unlock()
	if len(found) > 0 {
		l.t.Errorf("%d responses are %s; the first and the last:\n%s\n%s", len(found), what, found[0], found[len(found)-1])
	}
}

// requireNoFailures fails the test if a request since the last start has failed, except with one of these statuses.
func (l *orderLoad) requireNoFailures(except ...int) {
	l.t.Helper()
	l.requireNone("failures", func(r loadResponse) bool { return r.failed() && !slices.Contains(except, r.code) })
}

// awaitCounts waits until module user counts the orders of each account. It is for effects that no backlog shows, such as the
// corrections after a restore.
func (l *orderLoad) awaitCounts() {
	l.t.Helper()
	for _, a := range l.accounts {
		l.clientOf(a).awaitCounted(a.id)
	}
}

// requireExact stops the load, waits until these nodes have delivered their events, and checks the data:
//   - An acknowledged order exists exactly once, and is cancelled if its cancellation was acknowledged.
//   - An order that only got 503 does not exist, and one with an unknown outcome exists at most once. There are no other orders.
//   - Each event took effect exactly once: the counts and totals of module user, which come from events alone, match the orders.
func (l *orderLoad) requireExact(nodes ...*process) {
	l.t.Helper()
	l.requireExactAfter(restoreLoss{}, nodes...)
}

// requireExactAfter is requireExact after a restore, which must have undone the loss and nothing else. Later checks require that
// the lost orders stay lost.
func (l *orderLoad) requireExactAfter(lost restoreLoss, nodes ...*process) {
	t := l.t
	t.Helper()
	l.stop()
	for _, n := range nodes {
		n.AwaitEventsDelivered()
	}
	byPrice := make(map[int]storedOrder)
	for _, a := range l.accounts {
		for _, o := range l.clientOf(a).requireCounted(a.id) {
			require.Zero(t, byPrice[int(o.Total)], "order %s is a duplicate", o.ID)
			byPrice[int(o.Total)] = o
		}
	}
	stored, undone, certainlyUndone, lostSince := len(byPrice), 0, 0, lost.stop.began
	// verify checks one acknowledged change, and forgets it if the restore has undone it.
	verify := func(change, id string, request *period, kept bool) {
		switch {
		case *request == period{}:
		case kept:
			require.False(t, lost.certain(*request), "%s %s came after the backup, and is still there", change, id)
		default:
			require.True(t, lost.possible(*request), "%s %s was acknowledged at %s, and is lost", change, id, request.ended.Format("15:04:05.000"))
			if undone++; lost.certain(*request) {
				certainlyUndone++
			}
			lostSince, *request = slices.MinFunc([]time.Time{lostSince, request.ended}, time.Time.Compare), period{}
		}
	}
	for i, p := range l.purchases {
		o, exists := byPrice[i+1]
		delete(byPrice, i+1)
		if acknowledged := p.placed != (period{}); exists && (acknowledged || !p.unknown) {
			require.True(t, acknowledged, "order %s exists, although it was refused with 503 or lost in a restore", o.ID)
			require.Equal(t, p.id, o.ID, "the stored order is not the acknowledged one")
		}
		verify("order", p.id, &p.placed, exists)
		verify("the cancellation of order", p.id, &p.cancelled, o.Status == "cancelled")
	}
	require.Empty(t, slices.Collect(maps.Values(byPrice)), "no customer has asked for these orders")
	if lost.backup.ended.Before(lost.stop.began) {
		require.Positive(t, certainlyUndone, "the test must place orders between the backup and the stop")
	}
	t.Logf("%s; %d orders are stored, each counted once", l, stored)
	if undone > 0 {
		t.Logf("the restore has undone the %d changes of the last %s", undone, lost.stop.began.Sub(lostSince).Round(time.Millisecond))
	}
}
