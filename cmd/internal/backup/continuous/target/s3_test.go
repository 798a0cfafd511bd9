package target_test

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/backup/continuous/target"
	"holon/cmd/internal/backup/continuous/target/targettest"
	"holon/configs/runtime/loader"
)

func open(t *testing.T, address string, settings loader.BackupS3, roots *x509.CertPool) *target.Target {
	t.Helper()
	opened, err := target.Open(address, loader.Backup{S3: settings}, nil, roots)
	require.NoError(t, err)
	t.Cleanup(opened.Close)
	opened.SetPartSize(minPartSize)
	return opened
}

// openBehindProxy opens the bucket through a proxy, whose handler may change, delay or answer requests.
func openBehindProxy(t *testing.T, b *targettest.Bucket, handle func(w http.ResponseWriter, r *http.Request, server http.Handler)) *target.Target {
	t.Helper()
	endpoint, err := url.Parse(b.Settings.S3.Endpoint)
	require.NoError(t, err)
	server := httputil.NewSingleHostReverseProxy(endpoint)
	server.Transport, server.ErrorLog = &http.Transport{DisableKeepAlives: true}, slog.NewLogLogger(slog.DiscardHandler, 0)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, r, server) }))
	t.Cleanup(proxy.Close)
	settings := b.Settings.S3
	settings.Endpoint = proxy.URL
	return open(t, b.Address, settings, nil)
}

func writeS3Error(w http.ResponseWriter, status int, code, more string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code>%s</Error>", code, more)
}

func TestServerThatHonorsConditionsGetsOneRequestPerFile(t *testing.T) {
	b := targettest.NewS3Bucket(t)
	t.Parallel()
	var requests atomic.Int32
	to := openBehindProxy(t, b, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		requests.Add(1)
		server.ServeHTTP(w, r)
	})
	require.NoError(t, create(t, to, "first", "x"))
	requests.Store(0)
	require.NoError(t, create(t, to, "second", "x"))
	require.EqualValues(t, 1, requests.Load())
	require.ErrorIs(t, create(t, to, "second", "y"), target.ErrExists)
}

func TestServersWithoutConditions(t *testing.T) {
	targettest.NewS3Bucket(t)
	t.Parallel()
	for _, refuses := range []bool{false, true} {
		b := targettest.NewS3Bucket(t)
		direct := b.Open(t)
		to := openBehindProxy(t, b, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			if r.Header.Get("If-None-Match") != "" {
				if refuses {
					writeS3Error(w, http.StatusNotImplemented, "NotImplemented", "")
					return
				}
				// The header is signed and cannot be removed. So delete the file, to simulate a server that ignores the header.
				if err := direct.Delete(r.Context(), r.URL.Path[strings.LastIndexByte(r.URL.Path, '/'):]); err != nil {
					t.Error(err)
				}
			}
			server.ServeHTTP(w, r)
		})
		for _, name := range []string{"before it is known", "after"} {
			require.NoError(t, create(t, direct, name, "theirs"))
			require.ErrorIs(t, create(t, to, name, "ours"), target.ErrExists)
			require.Equal(t, "theirs", read(t, to, name, 0, 0))
			require.NoError(t, create(t, to, name+" too", "ours"))
		}
	}
}

func TestLostResponse(t *testing.T) {
	b := targettest.NewS3Bucket(t)
	t.Parallel()
	var lose atomic.Bool
	to := openBehindProxy(t, b, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.Header.Get("If-None-Match") != "" && lose.Swap(false) {
			server.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		server.ServeHTTP(w, r)
	})
	for _, size := range []int{10, minPartSize + 10} {
		content := randomContent(size)
		lose.Store(true)
		require.NoError(t, create(t, to, fmt.Sprint(size), content))
		require.False(t, lose.Load())
		require.Zero(t, strings.Compare(content, read(t, to, fmt.Sprint(size), 0, 0)))
	}
}

func TestCanceledUploadIsAborted(t *testing.T) {
	b := targettest.NewS3Bucket(t)
	t.Parallel()
	ctx, giveUp := context.WithCancel(t.Context())
	aborted := make(chan struct{})
	to := openBehindProxy(t, b, func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		switch {
		case r.URL.Query().Has("partNumber"):
			giveUp()
		case r.Method == http.MethodDelete && r.URL.Query().Has("uploadId"):
			close(aborted)
		}
		server.ServeHTTP(w, r)
	})
	source := strings.NewReader(strings.Repeat("x", 3*minPartSize))
	require.ErrorIs(t, to.Create(ctx, "large", source), context.Canceled)
	require.Equal(t, 2*minPartSize, source.Len(), "only one part is in memory")
	<-aborted
}

func TestErrorsOfARealServer(t *testing.T) {
	b := targettest.NewS3Bucket(t)
	t.Parallel()
	allFail := func(to *target.Target, want string) {
		t.Helper()
		_, listing := to.List(t.Context(), "")
		_, reading := to.ReadAll(t.Context(), "a")
		for _, err := range []error{listing, reading, create(t, to, "a", "x"), to.Delete(t.Context(), "a")} {
			require.ErrorContains(t, err, want)
			require.NotErrorIs(t, err, fs.ErrNotExist)
		}
	}
	wrong := b.Settings.S3
	wrong.SecretKey = "wrong"
	allFail(open(t, b.Address, wrong, nil), "the secret key does not fit")
	wrong.AccessKey = "wrong"
	allFail(open(t, b.Address, wrong, nil), "does not know the access key")
	_, err := open(t, "s3://no-such-bucket", b.Settings.S3, nil).ReadAll(t.Context(), "a")
	require.ErrorContains(t, err, "has no bucket no-such-bucket: create it")

	to := b.Open(t)
	to.SetStallTimeout(50 * time.Millisecond)
	b.Hang()
	require.ErrorContains(t, create(t, to, "a", "x"), "i/o timeout")
	b.Disconnect()
	allFail(b.Open(t), "no S3 response from 127.0.0.1")
	b.Reconnect()
	require.NoError(t, create(t, b.Open(t), "a", "x"))
}

func TestErrorsOfOtherServers(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		status     int
		code, more string
	}{
		"set the clock":                         {403, "RequestTimeTooSkewed", ""},
		"the session token has expired":         {400, "ExpiredToken", ""},
		"is in region eu-west-1, not us-east-1": {400, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>"},
		"is full":                               {507, "XMinioStorageFull", ""},
		"must be allowed to list":               {403, "AccessDenied", ""},
		`refused with "bad key ***"`:            {400, "Odd", "<Message>bad key\nhunter2</Message>"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { writeS3Error(w, c.status, c.code, c.more) }))
		require.ErrorContains(t, create(t, open(t, "s3://bucket", s3(server.URL), nil), "a", "x"), want)
		server.Close()
	}
}

func TestOwnAuthorityAndSessionToken(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		_, _ = io.WriteString(w, r.URL.Path+" "+r.Header.Get("X-Amz-Security-Token"))
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	server.StartTLS()
	defer server.Close()
	_, err := open(t, "s3://bucket", s3(server.URL), x509.NewCertPool()).ReadAll(t.Context(), "a")
	require.ErrorContains(t, err, "add its certificate authority to ca_file")

	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	env := []string{"AWS_ENDPOINT_URL=" + server.URL, "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=key", "AWS_SESSION_TOKEN=token"}
	to, err := target.Open("s3://bucket/holon", loader.Backup{}, env, roots)
	require.NoError(t, err)
	defer to.Close()
	require.Equal(t, "/bucket/holon/a token", read(t, to, "a", 0, 0))
}
