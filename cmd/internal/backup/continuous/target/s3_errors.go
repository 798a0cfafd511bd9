package target

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
)

func errorResponse(err error) minio.ErrorResponse {
	response, _ := errors.AsType[minio.ErrorResponse](err)
	return response
}

func httpStatus(err error) int { return errorResponse(err).StatusCode }

// explainError rewrites an error of the S3 client, so that it tells the operator the cause and what to do.
func (c *s3Config) explainError(err error) error {
	if err == nil {
		return nil
	}
	if r := errorResponse(err); r.Code != "" {
		return c.explainResponse(r)
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	switch host := c.endpoint.Host; {
	case errors.Is(err, context.Canceled), errors.Is(err, errNoRoleCredentials):
		return err
	case untrusted:
		return fmt.Errorf("the certificate of %s is not trusted (%w): check backup.s3.endpoint, or add its certificate authority to ca_file", host, err)
	case plain, errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%s does not use TLS: check the port, or begin backup.s3.endpoint with http://", host)
	case !c.customEndpoint:
		return fmt.Errorf("no S3 response from %s (%w): check the network and the spelling of backup.s3.region", host, err)
	default:
		return fmt.Errorf("no S3 response from %s (%w): check the server, the network and backup.s3.endpoint", host, err)
	}
}

// explainResponse explains an error response of the server. A missing object becomes fs.ErrNotExist.
func (c *s3Config) explainResponse(r minio.ErrorResponse) error {
	var meaning string
	switch code := r.Code; {
	case code == minio.NoSuchKey:
		return fs.ErrNotExist
	case code == minio.NoSuchBucket:
		meaning = fmt.Sprintf("%s has no bucket %s: create it, or correct the address", c.endpoint.Host, c.bucketName)
	case c.role != nil && slices.Contains([]string{"InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken"}, code):
		meaning = fmt.Sprintf("%s refuses the role's credentials from %s: check backup.s3.region, backup.s3.endpoint and this machine's clock",
			c.endpoint.Host, c.role.source)
	case code == "InvalidAccessKeyId":
		meaning = "the server does not know the access key: check backup.s3.access_key or AWS_ACCESS_KEY_ID"
	case code == "SignatureDoesNotMatch":
		meaning = "the secret key does not fit the access key: check backup.s3.secret_key or AWS_SECRET_ACCESS_KEY"
	case code == "ExpiredToken", code == "InvalidToken":
		meaning = "the session token has expired or is wrong: start again with a new AWS_SESSION_TOKEN, or use keys that do not expire"
	case code == "RequestTimeTooSkewed":
		meaning = "the clocks of this machine and of the server differ too much: set the clock"
	case r.Region != "" && r.Region != c.region && regionPattern.MatchString(r.Region):
		meaning = fmt.Sprintf("the bucket is in region %s, not %s: set backup.s3.region", r.Region, c.region)
	case code == "AuthorizationHeaderMalformed", code == "InvalidRegion", r.StatusCode == http.StatusMovedPermanently:
		meaning = fmt.Sprintf("the bucket is not in region %s at %s: check backup.s3.region and backup.s3.endpoint", c.region, c.endpoint.Host)
	case r.StatusCode == http.StatusInsufficientStorage, strings.Contains(code, "Quota"), strings.Contains(code, "StorageFull"):
		meaning = "the bucket or the server is full: free space, or lower backup.keep"
	case r.StatusCode == http.StatusForbidden:
		meaning = "access is denied: the key or role must be allowed to list the bucket, and to get, put and delete objects below the address"
	case r.StatusCode >= http.StatusInternalServerError:
		meaning = fmt.Sprintf("%s has failed with %q: check its log and its free space", c.endpoint.Host, c.sanitizeServerText(r.Message))
	default:
		meaning = fmt.Sprintf("%s has refused with %q: check the address and backup.s3.endpoint", c.endpoint.Host, c.sanitizeServerText(r.Message))
	}
	return fmt.Errorf("%s (HTTP %d, %s)", meaning, r.StatusCode, c.sanitizeServerText(r.Code))
}

// sanitizeServerText prepares a text from the server for an error message. It removes the credentials, which a server may echo, and
// shortens the text to one line.
func (c *s3Config) sanitizeServerText(text string) string {
	secrets := []string{c.token, c.secretKey, c.accessKey}
	if c.role != nil && c.role.latest.Load() != nil {
		key := c.role.latest.Load()
		secrets = []string{key.SessionToken, key.SecretAccessKey, key.AccessKeyID}
	}
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "***")
		}
	}
	return fmt.Sprintf("%.200s", strings.Join(strings.Fields(text), " "))
}
