using System.Net;

namespace AspireRedis.ServiceDefaults;

/// <summary>Chooses the address of each attempt of one request, and the pause before it.</summary>
/// <param name="addresses">The request's URL at each instance, in the order of the attempts.</param>
internal sealed class RetryPlan(Uri[] addresses)
{
    // Each error response has cost the other service some work.
    private const int MaxErrorResponses = 4;

    // These attempts follow after each address has had one. Their pauses give a restarting instance one second.
    private const int MaxRepetitions = 5;

    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_maxPause = TimeSpan.FromSeconds(1);

    private readonly Queue<Uri> _remaining = new(addresses);
    private int _attempts;
    private int _errorResponses;

    /// <summary>Gets the address of the current attempt.</summary>
    public Uri Address => _remaining.Peek();

    /// <summary>Ends the current attempt, and returns the pause before the next one; null if there is none.</summary>
    /// <param name="response">The response; null if the instance has not answered.</param>
    public TimeSpan? Advance(HttpResponseMessage? response)
    {
        _attempts++;
        if (_attempts == addresses.Length + MaxRepetitions)
        {
            return null;
        }

        var address = _remaining.Dequeue();
        if (response is null)
        {
            _remaining.Enqueue(address);
            return _attempts < addresses.Length ? TimeSpan.Zero : s_pause;
        }

        _errorResponses++;
        if (!IsWorthRepeating(response.StatusCode) || _errorResponses == MaxErrorResponses)
        {
            return null;
        }

        var pause = response.Headers.RetryAfter?.Delta ?? s_pause;
        if (pause <= s_maxPause)
        {
            _remaining.Enqueue(address);
            return pause;
        }

        // An order holds its permit while it waits, so it cannot wait for this instance. Another one may be healthy.
        return _remaining.Count > 0 ? TimeSpan.Zero : null;
    }

    // Status 429 is not among these. A rate limit applies to the visitor, who should receive the response immediately.
    private static bool IsWorthRepeating(HttpStatusCode status)
        => status is HttpStatusCode.RequestTimeout or >= HttpStatusCode.InternalServerError;
}
