package credentials

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cluster"
	"holon/transport/trust"
	"holon/transport/wake"
)

const (
	// nextAddrDelay is how long one address has before the next is asked too.
	nextAddrDelay = 100 * time.Millisecond
	// requestRetryInterval is the pause between two rounds, and lookupTimeout how long a name may take to resolve.
	requestRetryInterval = time.Second
	lookupTimeout        = 2 * time.Second
)

// requestFunc asks the node at an ip:port for a certificate.
type requestFunc func(ctx context.Context, addr string) (*trust.Bundle, error)

// requestCertificate asks every address of the seeds until one gives a certificate. It asks again while one was not reached, or a name may get more
// addresses, unless a node has said what is wrong with the token.
func requestCertificate(ctx context.Context, log *slog.Logger, seeds []string, request requestFunc) (*trust.Bundle, error) {
	if len(seeds) == 0 {
		return nil, errors.New("no known node can issue a certificate")
	}
	var lastErr error
	for {
		addrs, errs, hasHostName := resolveSeeds(ctx, seeds)
		b, failures := requestFromEach(ctx, addrs, request)
		if b != nil {
			return b, nil
		}
		if ctx.Err() != nil && lastErr != nil { // this round was cut short, and says only that
			return nil, lastErr
		}
		retry := hasHostName || len(errs) > 0
		var reasons []string
		for i, err := range failures {
			refused, isRefusal := errors.AsType[*trust.RefusedError](err)
			switch {
			case !isRefusal:
				retry = true
			case refused.Final():
				return nil, fmt.Errorf("%s: %w", addrs[i], refused)
			case slices.Contains(reasons, refused.Why): // replicas all say the same
				continue
			default:
				reasons, err = append(reasons, refused.Why), refused
			}
			errs = append(errs, fmt.Errorf("%s: %w", addrs[i], err))
		}
		if lastErr = errors.Join(errs...); !retry {
			return nil, lastErr
		}
		log.Info("no certificate yet, trying again", "err", lastErr)
		if wake.Sleep(ctx, requestRetryInterval) != nil {
			return nil, lastErr
		}
	}
}

// resolveSeeds returns the addresses of seeds, each once, and whether a name is among them that may have others later.
func resolveSeeds(ctx context.Context, seeds []string) (addrs []string, errs []error, hasHostName bool) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, failed := make([][]string, len(seeds)), make([]error, len(seeds))
	var lookups sync.WaitGroup
	for i, seed := range seeds {
		host, port, _ := net.SplitHostPort(cluster.SeedAddr(seed)) // the lookup of no host fails
		hasHostName = hasHostName || net.ParseIP(host) == nil && !strings.EqualFold(host, "localhost")
		lookups.Go(func() {
			ips, err := net.DefaultResolver.LookupHost(ctx, host)
			if err != nil {
				failed[i] = fmt.Errorf("%s: %w", seed, err)
			}
			for _, ip := range ips {
				found[i] = append(found[i], net.JoinHostPort(ip, port))
			}
		})
	}
	lookups.Wait()
	for _, addr := range slices.Concat(found...) {
		if !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs, slices.DeleteFunc(failed, func(err error) bool { return err == nil }), hasHostName
}

// requestFromEach returns the first certificate that it gets, or the error of each address. It goes on to the next address when one fails or is
// slow, so that a frozen node holds nobody up, and usually only one node signs.
func requestFromEach(ctx context.Context, addrs []string, request requestFunc) (*trust.Bundle, []error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	bundles, errs := make([]*trust.Bundle, len(addrs)), make([]error, len(addrs))
	var requests sync.WaitGroup
	for i, addr := range addrs {
		if errs[i] = ctx.Err(); errs[i] != nil {
			continue
		}
		done := make(chan struct{})
		requests.Go(func() {
			defer close(done)
			if bundles[i], errs[i] = request(ctx, addr); errs[i] == nil {
				stop()
			}
		})
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(nextAddrDelay):
		}
	}
	requests.Wait()
	if i := slices.Index(errs, nil); i >= 0 {
		return bundles[i], nil
	}
	return nil, errs
}
