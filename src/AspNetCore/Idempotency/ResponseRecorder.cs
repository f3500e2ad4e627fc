using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Takes the place of the server's response, so that a response can be stored before it is sent.</summary>
internal sealed class ResponseRecorder(HttpContext context) : HttpResponseFeature, IHttpRequestLifetimeFeature
{
    private readonly IHttpResponseFeature _response = context.Features.GetRequiredFeature<IHttpResponseFeature>();
    private readonly IHttpRequestLifetimeFeature? _lifetime = context.Features.Get<IHttpRequestLifetimeFeature>();
    private readonly Stack<(Func<object, Task> Callback, object State)> _onStarting = [];
    private bool _isAborted;

    public CancellationToken RequestAborted { get; set; }

    // As with a real response, the application cannot clear it after the body has begun.
    public override bool HasStarted => Body.Length > 0;

    public override void OnStarting(Func<object, Task> callback, object state) => _onStarting.Push((callback, state));

    public override void OnCompleted(Func<object, Task> callback, object state) => _response.OnCompleted(callback, state);

    public void Abort()
    {
        _isAborted = true;
        _lifetime?.Abort();
    }

    /// <summary>Runs the code that writes a response, and returns this response.</summary>
    /// <param name="writeAsync">Writes to the response of the context.</param>
    /// <param name="cancellationToken">The token that this code sees as <c>RequestAborted</c>.</param>
    /// <exception cref="InvalidOperationException">The response cannot be stored or sent.</exception>
    public async Task<StoredResponse> RecordAsync(Func<Task> writeAsync, CancellationToken cancellationToken)
    {
        var features = context.Features;
        var serverBody = features.Get<IHttpResponseBodyFeature>();
        using var buffer = new ResponseBuffer(context.Response);
        var body = new StreamResponseBodyFeature(buffer);
        Body = buffer;
        StatusCode = _response.StatusCode;
        Headers = _response.Headers;
        RequestAborted = cancellationToken;
        features.Set<IHttpResponseFeature>(this);
        features.Set<IHttpRequestLifetimeFeature>(this);
        features.Set<IHttpResponseBodyFeature>(body);
        try
        {
            await writeAsync().ConfigureAwait(false);
            await body.CompleteAsync().ConfigureAwait(false);
            while (_onStarting.TryPop(out var next))
            {
                await next.Callback(next.State).ConfigureAwait(false);
            }

            // In each of these three cases, the body may be incomplete.
            buffer.ThrowIfUnstorable();
            cancellationToken.ThrowIfCancellationRequested();
            if (_isAborted)
            {
                throw new InvalidOperationException("The response was aborted, so it is not stored.");
            }

            return StoredResponse.Of(context.Response, buffer.ToArray());
        }
        finally
        {
            features.Set(_response);
            features.Set(_lifetime);
            features.Set(serverBody);

            // After an exception, the callbacks apply to the error page.
            foreach (var (callback, state) in _onStarting.Reverse())
            {
                _response.OnStarting(callback, state);
            }
        }
    }
}
