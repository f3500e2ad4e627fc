using System.Collections.Concurrent;
using System.Text.Json;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>The transactions of one idempotent request. A transaction that returns an <see cref="IResult"/> stores its response.</summary>
internal sealed class RequestSteps(HttpContext context, string requestId, TimeSpan retentionPeriod) : StepScope("request", retentionPeriod)
{
    private readonly ConcurrentDictionary<string, bool> _keys = new(StringComparer.Ordinal);

    public string[] Keys => [.. _keys.Keys];

    protected override string Identity => requestId;

    public override string KeyOf(string subject, int slot, string partition)
    {
        var key = base.KeyOf(subject, slot, partition);
        _keys[key] = true;
        return key;
    }

    public override async ValueTask<byte[]> SaveAsync<T>(T result, JsonSerializerOptions json)
    {
        if (!typeof(T).IsAssignableTo(typeof(IResult)))
        {
            return await base.SaveAsync(result, json).ConfigureAwait(false);
        }
        var scratch = new DefaultHttpContext { RequestServices = context.RequestServices };
        (scratch.Request.Scheme, scratch.Request.Host) = (context.Request.Scheme, context.Request.Host);
        (scratch.Request.PathBase, scratch.Request.Path) = (context.Request.PathBase, context.Request.Path);
        var response = await StoredResponse.CaptureAsync(scratch, ((IResult)result!).ExecuteAsync).ConfigureAwait(false);
        return JsonSerializer.SerializeToUtf8Bytes(response, IdempotencyJson.Default.StoredResponse);
    }

    public override T Load<T>(ReadOnlySpan<byte> saved, JsonSerializerOptions json)
        => !typeof(T).IsAssignableTo(typeof(IResult)) ? base.Load<T>(saved, json)
        : JsonSerializer.Deserialize(saved, IdempotencyJson.Default.StoredResponse) is var response && response is T result ? result
        : throw new AlreadyAnsweredException(response!);

    /// <summary>Ends an endpoint whose stored response cannot be returned as its typed result, such as <c>Ok&lt;T&gt;</c>.</summary>
    internal sealed class AlreadyAnsweredException(StoredResponse response)
        : OperationCanceledException("An earlier request with this idempotency key has already committed this transaction.")
    {
        public StoredResponse Response => response;
    }
}
