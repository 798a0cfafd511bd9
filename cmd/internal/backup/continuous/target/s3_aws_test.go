package target_test

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/stretchr/testify/require"

	"holon/configs/runtime/loader"
)

// These tests call ServeInMemory before the first request. So the hosts in them are never contacted.

var signedHeadersPattern = regexp.MustCompile(`SignedHeaders=([^,]*)`)

// requireSignature checks the signature of a request against the signature that the AWS SDK computes.
func requireSignature(t *testing.T, r *http.Request, key aws.Credentials, region string) {
	t.Helper()
	require.Equal(t, r.URL.Host, r.Host)
	unsigned, err := http.NewRequestWithContext(t.Context(), r.Method, r.URL.String(), nil)
	require.NoError(t, err)
	got := r.Header.Get("Authorization")
	for name := range strings.SplitSeq(signedHeadersPattern.FindStringSubmatch(got)[1], ";") {
		if name != "host" {
			unsigned.Header.Set(name, r.Header.Get(name))
		}
	}
	at, err := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	require.NoError(t, err)
	payloadHash := r.Header.Get("X-Amz-Content-Sha256")
	require.NotContains(t, payloadHash, "STREAMING", "the signatures of the chunks would depend on the first host")
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	require.NoError(t, signer.SignHTTP(t.Context(), key, unsigned, payloadHash, "s3", region, at))
	require.Equal(t, unsigned.Header.Get("Authorization"), got)
}

// serveEmptyBucket responds as a bucket that accepts every change and stores nothing.
func serveEmptyBucket(w http.ResponseWriter, r *http.Request) {
	switch query := r.URL.Query(); {
	case query.Has("list-type"):
		_, _ = io.WriteString(w, "<ListBucketResult/>")
	case query.Has("delete"):
		_, _ = io.WriteString(w, "<DeleteResult/>")
	case query.Has("uploads"):
		_, _ = io.WriteString(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case r.Method == http.MethodPost:
		_, _ = io.WriteString(w, "<CompleteMultipartUploadResult><Bucket>bucket</Bucket></CompleteMultipartUploadResult>")
	case r.Method == http.MethodGet:
		writeS3Error(w, http.StatusNotFound, "NoSuchKey", "")
	}
}

func TestRequestsGoToTheNamedRegionOrEndpoint(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ region, endpoint, wantHost, wantRegion string }{
		{"eu-central-1", "", "s3.eu-central-1.amazonaws.com", "eu-central-1"},
		{"ap-southeast-6", "", "s3.ap-southeast-6.amazonaws.com", "ap-southeast-6"},
		{"me-west-1", "", "s3.me-west-1.amazonaws.com", "me-west-1"},
		{"sa-west-1", "", "s3.sa-west-1.amazonaws.com", "sa-west-1"},
		{"eu-centrl-1", "", "s3.eu-centrl-1.amazonaws.com", "eu-centrl-1"},
		{"eusc-de-east-1", "", "s3.eusc-de-east-1.amazonaws.eu", "eusc-de-east-1"},
		{"cn-north-1", "", "s3.cn-north-1.amazonaws.com.cn", "cn-north-1"},
		{"cn-south-9", "", "s3.cn-south-9.amazonaws.com.cn", "cn-south-9"},
		{"us-gov-west-1", "", "s3.us-gov-west-1.amazonaws.com", "us-gov-west-1"},
		{"", "s3.ap-southeast-6.amazonaws.com", "s3.ap-southeast-6.amazonaws.com", "ap-southeast-6"},
		{"", "s3.me-west-1.amazonaws.com:443", "s3.me-west-1.amazonaws.com", "me-west-1"},
		{"", "s3.dualstack.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com", "eu-west-1"},
		{"", "s3.dualstack.eusc-de-east-1.amazonaws.eu", "s3.dualstack.eusc-de-east-1.amazonaws.eu", "eusc-de-east-1"},
		{"", "s3.dualstack.cn-north-1.amazonaws.com.cn", "s3.dualstack.cn-north-1.amazonaws.com.cn", "cn-north-1"},
		{"", "s3-fips.us-gov-east-1.amazonaws.com", "s3-fips.us-gov-east-1.amazonaws.com", "us-gov-east-1"},
		{"", "s3-fips.dualstack.us-east-2.amazonaws.com", "s3-fips.dualstack.us-east-2.amazonaws.com", "us-east-2"},
		{"", "bucket.vpce-1a.s3.sa-west-1.vpce.amazonaws.com", "bucket.vpce-1a.s3.sa-west-1.vpce.amazonaws.com", "sa-west-1"},
		{"ap-southeast-6", "s3.amazonaws.com", "s3.ap-southeast-6.amazonaws.com", "ap-southeast-6"},
		{"", "s3.amazonaws.com", "s3.us-east-1.amazonaws.com", "us-east-1"},
	} {
		t.Run(c.region+" "+c.endpoint, func(t *testing.T) {
			// A certificate does not cover a bucket with dots in the host name, so that bucket is in the path.
			for bucket, want := range map[string]string{"my-bucket": "my-bucket." + c.wantHost + "/", "my.bucket": c.wantHost + "/my.bucket/"} {
				settings := s3(c.endpoint)
				settings.Region = c.region
				to := open(t, "s3://"+bucket+"/a b+ü", settings, nil)
				to.SetPartSize(4)
				to.ServeInMemory(func(w http.ResponseWriter, r *http.Request) {
					require.Regexp(t, "^https://"+regexp.QuoteMeta(want), r.URL.String()) //nolint:testifylint // ServeInMemory calls the handler on the test's goroutine
					requireSignature(t, r, aws.Credentials{AccessKeyID: settings.AccessKey, SecretAccessKey: settings.SecretKey}, c.wantRegion)
					serveEmptyBucket(w, r)
				})
				require.NoError(t, create(t, to, "small", "x"))
				require.NoError(t, create(t, to, "in parts", "xxxxx"))
				require.NoError(t, to.Delete(t.Context(), "small"))
				_, err := to.List(t.Context(), "")
				require.NoError(t, err)
			}
		})
	}
}

func TestEndpointWithoutTLSKeepsItsHost(t *testing.T) {
	t.Parallel()
	to := open(t, "s3://my.bucket", loader.BackupS3{Endpoint: "http://s3.me-west-1.amazonaws.com", Insecure: true, AccessKey: "a", SecretKey: "b"}, nil)
	to.ServeInMemory(func(w http.ResponseWriter, r *http.Request) {
		require.Equal(t, "http://my.bucket.s3.me-west-1.amazonaws.com/small", r.URL.String()) //nolint:testifylint // as above
		requireSignature(t, r, aws.Credentials{AccessKeyID: "a", SecretAccessKey: "b"}, "me-west-1")
		serveEmptyBucket(w, r)
	})
	require.NoError(t, create(t, to, "small", "x"))
}
