using System.ComponentModel.DataAnnotations;
using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http.HttpResults;
using Microsoft.Extensions.Options;

namespace AspireRedis.WebDefaults;

/// <summary>The options for server-sent events, in the configuration section <c>Live</c>.</summary>
public sealed class LiveOptions
{
    /// <summary>Gets or sets the interval of the events that keep an idle connection open. Default 15 s.</summary>
    [Range(typeof(TimeSpan), "00:00:00.1", "00:05:00")]
    public TimeSpan Heartbeat { get; set; } = TimeSpan.FromSeconds(15);

    /// <summary>
    /// Gets or sets the maximum number of concurrent streams per instance. Each IP address may use up to a tenth of the streams that are
    /// still free. Default 5,000.
    /// </summary>
    [Range(1, 1_000_000)]
    public int MaxStreams { get; set; } = 5_000;
}

/// <summary>
/// Responds to requests with server-sent events. In addition to ASP.NET Core's implementation, sends heartbeats, limits the number of
/// streams per address, and ends the streams when the service stops.
/// </summary>
public sealed class LiveStreams(IOptions<LiveOptions> options, IHostApplicationLifetime lifetime, ILogger<LiveStreams> logger)
{
    private readonly AddressShares _shares = new(options.Value.MaxStreams);

    /// <summary>Returns the event stream, or status 503 if the caller's address already has its share of the streams.</summary>
    /// <typeparam name="T">The type of the events' data, which is sent as JSON.</typeparam>
    /// <param name="response">The response.</param>
    /// <param name="readAsync">Reads the events. When this sequence ends or fails, the stream ends, and browsers reconnect.</param>
    public Results<ServerSentEventsResult<T>, ProblemHttpResult> Answer<T>(
        HttpResponse response, Func<CancellationToken, IAsyncEnumerable<SseItem<T>>> readAsync)
        where T : class
    {
        if (_shares.TryTake(response.HttpContext.Connection.RemoteIpAddress) is not { } place)
        {
            // With a shorter delay, Orders.Api would repeat a forwarded request several times before it answers.
            response.Headers.RetryAfter = "5";
            return TypedResults.Problem(
                "Your address has too many live streams. Close one of them.", statusCode: StatusCodes.Status503ServiceUnavailable);
        }
        response.RegisterForDispose(place);
        response.Headers.CacheControl = "no-store";
        // By default, nginx buffers responses, which would delay the events.
        response.Headers["X-Accel-Buffering"] = "no";
        return TypedResults.ServerSentEvents(RunAsync(readAsync));
    }

    private async IAsyncEnumerable<SseItem<T>> RunAsync<T>(
        Func<CancellationToken, IAsyncEnumerable<SseItem<T>>> readAsync,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
        where T : class
    {
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, lifetime.ApplicationStopping);
        var events = readAsync(ending.Token).GetAsyncEnumerator(ending.Token);
        var next = MoveNextAsync(events);
        try
        {
            if (!next.IsCompleted)
            {
                // Sends the headers. Otherwise, clients would not know that they are connected until there is an event.
                yield return new SseItem<T>(null!, "heartbeat");
            }
            while (true)
            {
                await ((Task)next).WaitAsync(options.Value.Heartbeat, CancellationToken.None)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (!next.IsCompleted)
                {
                    yield return new SseItem<T>(null!, "heartbeat");
                    continue;
                }
                if (!await next)
                {
                    yield break;
                }
                yield return events.Current;
                next = MoveNextAsync(events);
            }
        }
        finally
        {
            // The enumerator must not be disposed while it is still reading.
            await ending.CancelAsync();
            await next;
            await events.DisposeAsync();
        }
    }

    private async Task<bool> MoveNextAsync<T>(IAsyncEnumerator<SseItem<T>> events)
    {
        try
        {
            return await events.MoveNextAsync();
        }
        catch (OperationCanceledException)
        {
            return false;
        }
        catch (Exception e)
        {
            logger.LogWarning("A live stream has ended because of an error: {Reason}", e.Message);
            return false;
        }
    }
}

/// <summary>Adds live streams.</summary>
public static class LiveStreamsExtensions
{
    /// <summary>Adds <see cref="LiveStreams"/> and its options.</summary>
    public static void AddLiveStreams(this IServiceCollection services)
    {
        services.AddOptions<LiveOptions>().BindSettings("Live").ValidateDataAnnotations().ValidateOnStart();
        services.AddSingleton<LiveStreams>();
    }
}
