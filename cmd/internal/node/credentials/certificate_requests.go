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
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/wake"
)

const (
	// nextAddrDelay is how long a request to one address runs alone, before the next address is tried as well.
	nextAddrDelay = 100 * time.Millisecond
	// requestRetryInterval is the pause before all addresses are tried again. lookupTimeout limits the DNS lookups.
	requestRetryInterval = time.Second
	lookupTimeout        = 2 * time.Second
)

// certificateRequestFunc requests a certificate from the node at addr, which has the form ip:port.
type certificateRequestFunc func(ctx context.Context, addr string) (*trust.Bundle, error)

// requestCertificate gets a certificate from any of the nodes at the addresses in seeds.
//
// It retries until ctx ends if an address was unreachable, or if a seed is a DNS name that may get more addresses. A permanent
// refusal, such as for an invalid token, ends the retries at once.
func requestCertificate(ctx context.Context, log *slog.Logger, seeds []string, request certificateRequestFunc) (*trust.Bundle, error) {
	if len(seeds) == 0 {
		return nil, errors.New("no known node can issue a certificate")
	}
	var lastErr error
	for {
		addrs, errs, hasHostName := resolveSeeds(ctx, seeds)
		b, failures := requestCertificateFromAny(ctx, addrs, request)
		if b != nil {
			return b, nil
		}
		if ctx.Err() != nil && lastErr != nil { // this attempt was interrupted, so the previous error is more useful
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
			case slices.Contains(reasons, refused.Why): // replicas all give the same reason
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

// resolveSeeds resolves the addresses of the nodes to join (seeds) to ip:port pairs, without duplicates. hasHostName is true if a seed
// is a DNS name, which may resolve to more addresses later.
func resolveSeeds(ctx context.Context, seeds []string) (addrs []string, errs []error, hasHostName bool) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, failed := make([][]string, len(seeds)), make([]error, len(seeds))
	var lookups sync.WaitGroup
	for i, seed := range seeds {
		host, port, _ := net.SplitHostPort(cluster.SeedAddr(seed)) // an invalid seed gives an empty host, whose lookup fails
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

// requestCertificateFromAny returns the first certificate that any address issues, or else the error of each address. It starts the next request
// when the previous one fails or is slow. So a frozen node causes little delay, and usually only one node signs a certificate.
func requestCertificateFromAny(ctx context.Context, addrs []string, request certificateRequestFunc) (*trust.Bundle, []error) {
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
