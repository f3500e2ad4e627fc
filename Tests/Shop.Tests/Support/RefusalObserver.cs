using Microsoft.AspNetCore.Http;

namespace AspireRedis.Shop.Tests.Support;

/// <summary>Notices a response with status 503 in the diagnostic events of a service. Its log may omit the response.</summary>
internal sealed class RefusalObserver : IObserver<KeyValuePair<string, object?>>
{
    private volatile bool _hasSeenOne;

    public bool HasSeenOne => _hasSeenOne;

    public void OnNext(KeyValuePair<string, object?> value)
    {
        if (value.Value is HttpContext { Response.StatusCode: StatusCodes.Status503ServiceUnavailable })
        {
            _hasSeenOne = true;
        }
    }

    public void OnError(Exception error)
    {
    }

    public void OnCompleted()
    {
    }
}
