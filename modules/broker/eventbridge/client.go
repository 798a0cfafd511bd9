package eventbridge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	api "github.com/aws/aws-sdk-go-v2/service/eventbridge"
)

// clientCache holds the AWS SDK client, and replaces it whenever the credentials change. An old client would keep using a replaced
// secret: it caches its signing key for a day, unless the access key's id changes too.
type clientCache struct {
	config    aws.Config
	endpoint  string
	transport *http.Transport

	mu          sync.Mutex
	credentials aws.Credentials
	client      *api.Client
}

// get returns a client that uses the current credentials.
func (c *clientCache) get(ctx context.Context) (*api.Client, error) {
	key, err := c.config.Credentials.Retrieve(ctx)
	if _, processFailed := errors.AsType[*processcreds.ProviderError](err); processFailed { // the SDK's error may quote the key
		return nil, errors.New("no AWS credentials: the profile's credential_process has failed: run it by hand, and check that it prints valid JSON")
	}
	if err != nil {
		return nil, fmt.Errorf("no AWS credentials (set access_key_id and secret_access_key, or give the node a role): %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.client == nil || key != c.credentials {
		c.credentials, c.client = key, c.newClient(key)
	}
	return c.client, nil
}

func (c *clientCache) newClient(key aws.Credentials) *api.Client {
	return api.NewFromConfig(c.config, func(o *api.Options) {
		o.Credentials = aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) { return key, nil })
		o.Retryer = aws.NopRetryer{} // the relay retries, and reports the reason to operators
		// Use the restricted transport only for EventBridge calls. Credential providers keep the SDK's default transport, because they
		// need link-local addresses, which the restricted transport rejects.
		o.HTTPClient = &http.Client{
			Transport:     c.transport,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
		if c.endpoint != "" {
			o.BaseEndpoint = &c.endpoint
		}
	})
}
