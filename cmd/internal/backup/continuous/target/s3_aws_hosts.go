package target

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// awsHost returns the host name of an AWS service in a region.
func awsHost(service, region string) string {
	domain := "amazonaws.com"
	switch {
	case strings.HasPrefix(region, "cn-"):
		domain = "amazonaws.com.cn"
	case strings.HasPrefix(region, "eusc-"):
		domain = "amazonaws.eu"
	}
	return service + "." + region + "." + domain
}

// clientEndpoint returns the endpoint that the S3 client is given. The client does not know the domain amazonaws.eu, so it gets the same
// name under amazonaws.com. It then finds the region in the name and addresses buckets as AWS expects. awsHostTransport restores the domain.
func clientEndpoint(endpoint url.URL) url.URL {
	alias := url.URL{Scheme: endpoint.Scheme, Host: strings.Replace(endpoint.Host, ".amazonaws.eu", ".amazonaws.com", 1)}
	if s3utils.IsAmazonEndpoint(alias) {
		return alias
	}
	return endpoint
}

// awsHostTransport sends each request to the configured AWS endpoint. The S3 client replaces such an endpoint with a host from its own
// table of regions, and uses us-east-1 for a region that the table lacks. Its only option to keep a host, transfer acceleration, refuses
// buckets with a dot in their name.
type awsHostTransport struct {
	next         http.RoundTripper
	keys         *credentials.Credentials
	host, region string
}

// keepAWSHost wraps next in an awsHostTransport if the endpoint belongs to AWS. Directory buckets are left to the client, because they
// have their own hosts and signatures.
func (c *s3Config) keepAWSHost(next http.RoundTripper, keys *credentials.Credentials) http.RoundTripper {
	endpoint := clientEndpoint(*c.endpoint)
	if !s3utils.IsAmazonEndpoint(endpoint) || s3utils.IsS3ExpressBucket(c.bucketName) {
		return next
	}
	host := strings.TrimSuffix(c.endpoint.Host, ":443")
	if s3utils.IsVirtualHostSupported(endpoint, c.bucketName) {
		host = c.bucketName + "." + host
	}
	return &awsHostTransport{next: next, keys: keys, host: host, region: c.region}
}

// RoundTrip corrects the request's host and signs the request again, because the signature covers the host. That requires a body
// without signed chunks, which uploads ensure with DisableContentSha256.
func (t *awsHostTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Host == t.host {
		return t.next.RoundTrip(r)
	}
	key, err := t.keys.GetWithContext(nil)
	if err != nil {
		return nil, err // the client's request bodies need no Close
	}
	r = r.Clone(r.Context())
	r.URL.Host, r.Host = t.host, t.host
	return t.next.RoundTrip(signer.SignV4(*r, key.AccessKeyID, key.SecretAccessKey, key.SessionToken, t.region))
}
