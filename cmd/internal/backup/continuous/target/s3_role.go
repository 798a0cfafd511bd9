package target

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"holon/configs/runtime/loader"
	"holon/configs/runtime/redact"
)

const (
	// roleRequestTimeout limits each request for a role's credentials. The library's requests take no context, so this also limits how
	// long they can delay a canceled operation.
	roleRequestTimeout = 5 * time.Second
	// roleRenewalBackoff is the pause after a failed renewal, while the previous credentials are still valid.
	roleRenewalBackoff = 30 * time.Second
)

// errNoRoleCredentials marks an error that comes from the source of a role's credentials, and not from the S3 server.
var errNoRoleCredentials = errors.New("backup.s3.use_role is set, but there are no credentials")

// roleProvider gets temporary credentials for the role of the instance, task or pod. The library's IAM provider chooses their source from
// the environment of the process, and renews them within 80 % of their lifetime.
type roleProvider struct {
	credentials.IAM
	transport *http.Transport
	// source and advice are the parts of an error message that say where the credentials come from, and what to check there.
	source, advice string
	// latest holds the credentials that were received last. It is nil before the first.
	latest atomic.Pointer[credentials.Value]
}

// setRole prepares the role's credentials, without sending a request. It reads the environment of the process, as the library does.
func (c *s3Config) setRole(settings loader.BackupS3) error {
	if settings.AccessKey+settings.SecretKey != "" {
		return errors.New("backup.s3.use_role is set together with backup.s3.access_key or backup.s3.secret_key: remove the keys, or use_role")
	}
	p := &roleProvider{transport: newTransport(c.roots, stallTimeout)}
	p.Client = &http.Client{Transport: p.transport, Timeout: roleRequestTimeout}
	// The cases follow the library's order, because Endpoint replaces the address of whichever source the library chooses.
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		p.Endpoint = cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"), "https://"+awsHost("sts", cmp.Or(os.Getenv("AWS_REGION"), c.region)))
		p.source, p.advice = "STS at "+redact.Secrets(p.Endpoint), "check AWS_WEB_IDENTITY_TOKEN_FILE, AWS_ROLE_ARN and the role's trust policy"
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")+os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		p.source, p.advice = "the container's agent", "check the task's role, or the pod's identity association"
		p.transport.Proxy = nil // a proxy cannot reach this machine's agent, and must not see the credentials
	case strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return errors.New("backup.s3.use_role finds no role of a task or pod, and AWS_EC2_METADATA_DISABLED forbids the instance's role: " +
			"unset that variable, or use keys")
	default:
		p.Endpoint = strings.TrimSuffix(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
		p.source, p.advice = "the EC2 metadata service", "attach a role to the instance, and set its metadata hop limit to 2 for a container"
		p.transport.Proxy = nil // as for the agent
	}
	c.role = p
	return nil
}

// RetrieveWithCredContext fetches new credentials. If that fails, it returns the previous ones while they are valid, so that a short
// outage of their source does not interrupt the backup. The library serializes the calls.
func (p *roleProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	key, err := p.IAM.RetrieveWithCredContext(cc)
	if err == nil && key.AccessKeyID != "" && key.SecretAccessKey != "" {
		p.latest.Store(&key)
		return key, nil
	}
	if previous := p.latest.Load(); previous != nil && time.Until(previous.Expiration) > roleRenewalBackoff {
		p.SetExpiration(time.Now().Add(roleRenewalBackoff), 0)
		return *previous, nil
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err // on ECS, the URL is all that protects the credentials
	}
	// The cause is not wrapped: a missing token file is fs.ErrNotExist, which callers would take for a missing object.
	cause := cmp.Or(err, errors.New("the response has no keys")).Error()
	return credentials.Value{}, fmt.Errorf("%w from %s (%.200s): %s", errNoRoleCredentials, p.source, cause, p.advice)
}
