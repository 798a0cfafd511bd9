package target

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// maxRequestAttempts limits how often the client sends a request that fails with a temporary error.
const maxRequestAttempts = 3

// s3Backend is the backend for a bucket on an S3 server.
type s3Backend struct {
	s3Config
	client    *minio.Core
	transport *http.Transport
	// conditionSupport records whether the server honors If-None-Match: conditionsUnknown, conditionsHonored or conditionsIgnored.
	conditionSupport atomic.Int32
	partSize         int64
}

func newS3Backend(config s3Config) (*s3Backend, error) {
	transport := newTransport(config.roots, stallTimeout)
	keys := credentials.NewStaticV4(config.accessKey, config.secretKey, config.token) // static, so the client searches for no other credentials
	if config.role != nil {
		keys = credentials.New(config.role)
	}
	s3, err := minio.NewCore(clientEndpoint(*config.endpoint).Host, &minio.Options{
		Creds: keys, Secure: config.endpoint.Scheme == "https", Region: config.region,
		Transport: config.keepAWSHost(transport, keys), MaxRetries: maxRequestAttempts,
	})
	if err != nil {
		return nil, fmt.Errorf("backup.s3.endpoint: %w", err)
	}
	s3.SetS3EnableDualstack(false) // the regular host names are the default, and their requests need no second signature
	return &s3Backend{s3Config: config, client: s3, transport: transport, partSize: partSize}, nil
}

func (b *s3Backend) key(name string) string { return path.Join(b.prefix, name) }
func (b *s3Backend) address(name string) string {
	return "s3://" + path.Join(b.bucketName, b.key(name))
}
func (b *s3Backend) levelDir(level int) string { return fmt.Sprintf("%04x", level) }

func (b *s3Backend) close() {
	b.transport.CloseIdleConnections()
	if b.role != nil {
		b.role.transport.CloseIdleConnections()
	}
}

func (b *s3Backend) litestreamURL(name string) string {
	u := url.URL{Scheme: "s3", Host: b.bucketName, Path: "/" + b.key(name), RawQuery: "region=" + b.region}
	if b.customEndpoint {
		u.RawQuery = "endpoint=" + b.endpoint.String() + "&" + u.RawQuery
	}
	return u.String()
}

// dirPrefix returns the common prefix of the keys of all objects in dir.
func (b *s3Backend) dirPrefix(dir string) string { return strings.TrimPrefix(b.key(dir)+"/", "/") }

func (b *s3Backend) list(ctx context.Context, dir, after string) (entries []DirEntry, err error) {
	options := minio.ListObjectsOptions{Prefix: b.dirPrefix(dir)}
	if after != "" {
		options.StartAfter = options.Prefix + after
	}
	for object := range b.client.ListObjectsIter(ctx, b.bucketName, options) {
		if object.Err != nil {
			return nil, b.explainError(object.Err)
		}
		name, isDir := strings.CutSuffix(strings.TrimPrefix(object.Key, options.Prefix), "/")
		entries = append(entries, DirEntry{Name: name, Dir: isDir, Size: object.Size, Time: object.LastModified})
	}
	return entries, ctx.Err() // a canceled listing ends without an error
}

func (b *s3Backend) read(ctx context.Context, name string, offset, size int64) (io.ReadCloser, error) {
	var options minio.GetObjectOptions
	switch {
	case size > 0:
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+size-1))
	case offset > 0:
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	body, _, _, err := b.client.GetObject(ctx, b.bucketName, b.key(name), options)
	if httpStatus(err) == http.StatusRequestedRangeNotSatisfiable {
		return http.NoBody, nil
	}
	return body, b.explainError(err)
}

func (b *s3Backend) remove(ctx context.Context, names []string) error {
	objects := make([]minio.ObjectInfo, len(names))
	for i, name := range names {
		objects[i].Key = b.key(name)
	}
	return b.removeObjects(ctx, objects)
}

func (b *s3Backend) removeObjects(ctx context.Context, objects []minio.ObjectInfo) error {
	results, err := b.client.RemoveObjectsWithIter(ctx, b.bucketName, slices.Values(objects), minio.RemoveObjectsOptions{})
	if err != nil {
		return b.explainError(err)
	}
	for result := range results {
		if err == nil && minio.ToErrorResponse(result.Err).Code != minio.NoSuchKey {
			err = result.Err
		}
	}
	return errors.Join(b.explainError(err), ctx.Err())
}

func (b *s3Backend) removeAll(ctx context.Context, dir string) error {
	var objects []minio.ObjectInfo
	for object := range b.client.ListObjectsIter(ctx, b.bucketName, minio.ListObjectsOptions{Prefix: b.dirPrefix(dir), Recursive: true}) {
		if object.Err != nil {
			return b.explainError(object.Err)
		}
		objects = append(objects, minio.ObjectInfo{Key: object.Key})
	}
	// Abort multipart uploads that a crash has left, because their parts are invisible but cost money. Errors are ignored: not every
	// server can list such uploads, and not every key is allowed to.
	if open, err := b.client.ListMultipartUploads(ctx, b.bucketName, b.dirPrefix(dir), "", "", "", 1000); err == nil {
		for _, u := range open.Uploads {
			if strings.HasPrefix(u.Key, b.dirPrefix(dir)) {
				_ = b.client.AbortMultipartUpload(ctx, b.bucketName, u.Key, u.UploadID)
			}
		}
	}
	return b.removeObjects(ctx, objects)
}

// newTransport returns a transport whose requests fail when no byte is transferred for the given timeout. A timeout for the whole
// request would fail large files on slow links.
func newTransport(roots *x509.CertPool, timeout time.Duration) *http.Transport {
	dialer := net.Dialer{Timeout: timeout / 3}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return deadlineConn{conn, timeout}, nil
		},
		TLSClientConfig:     &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     timeout * 2 / 3, // close an idle connection before its pending read times out
		DisableCompression:  true,
	}
}

// deadlineConn renews its deadline with each read and write. A write also renews the deadline of the read that waits for the response.
type deadlineConn struct {
	net.Conn
	timeout time.Duration
}

func (c deadlineConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

func (c deadlineConn) Write(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}
