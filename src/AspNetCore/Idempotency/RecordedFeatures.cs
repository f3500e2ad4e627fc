using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Makes a response that is held back behave like one that is being sent, until it is disposed.</summary>
internal sealed class RecordedFeatures : IHttpResponseFeature, IHttpRequestLifetimeFeature, IDisposable
{
    private readonly IFeatureCollection _features;
    private readonly IHttpResponseFeature _response;
    private readonly IHttpRequestLifetimeFeature _lifetime;
    private readonly Stack<(Func<object, Task> Callback, object State)> _onStarting = [];

    public RecordedFeatures(IFeatureCollection features)
    {
        _features = features;
        _response = features.GetRequiredFeature<IHttpResponseFeature>();
        _lifetime = features.GetRequiredFeature<IHttpRequestLifetimeFeature>();
        features.Set<IHttpResponseFeature>(this);
        features.Set<IHttpRequestLifetimeFeature>(this);
    }

    public bool IsAborted { get; private set; }

    /// <summary>
    /// Gets a value indicating whether the body has begun. The application then cannot clear the response.
    /// </summary>
    public bool HasStarted { get; private set; }

    public int StatusCode
    {
        get => _response.StatusCode;
        set => _response.StatusCode = value;
    }

    public string? ReasonPhrase
    {
        get => _response.ReasonPhrase;
        set => _response.ReasonPhrase = value;
    }

    public IHeaderDictionary Headers
    {
        get => _response.Headers;
        set => _response.Headers = value;
    }

    public Stream Body
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    public CancellationToken RequestAborted
    {
        get => _lifetime.RequestAborted;
        set => _lifetime.RequestAborted = value;
    }

    public void OnStarting(Func<object, Task> callback, object state) => _onStarting.Push((callback, state));

    public void OnCompleted(Func<object, Task> callback, object state) => _response.OnCompleted(callback, state);

    public void Abort()
    {
        IsAborted = true;
        _lifetime.Abort();
    }

    /// <summary>Runs the application's callbacks, so that their headers are stored.</summary>
    public async Task StartAsync()
    {
        while (_onStarting.TryPop(out var next))
        {
            await next.Callback(next.State).ConfigureAwait(false);
        }

        HasStarted = true;
    }

    public void Dispose()
    {
        _features.Set(_response);
        _features.Set(_lifetime);
        if (_response.HasStarted)
        {
            return;
        }

        // After an exception, the callbacks apply to the error page.
        foreach (var (callback, state) in _onStarting.Reverse())
        {
            _response.OnStarting(callback, state);
        }
    }
}
