using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Selects a process. The visit identifies the step or undo that the operator has seen.</summary>
internal sealed record ProcessRequest(string Name, string Id, int Visit);

/// <summary>Shows and repairs the processes of all services.</summary>
internal sealed class ProcessPage(Lazy<DeploymentRoot> root, OperatorPageOptions options)
{
    private readonly FieldMask _mask = new(options.HiddenFields);

    /// <summary>
    /// Returns one process if the query has an id. Otherwise, returns the process counts and a page of the processes with the
    /// requested status.
    /// </summary>
    public async Task<object> GetAsync(HttpContext context)
    {
        var query = context.Request.Query;
        var token = context.RequestAborted;
        var store = await OpenAsync(query["name"], token).ConfigureAwait(false);
        if (query["id"] is [{ } id])
        {
            return await DescribeAsync(store, id, token).ConfigureAwait(false);
        }

        var status = Enum.Parse<ProcessStatus>(query["status"].ToString(), ignoreCase: true);
        var byStatus = Enum.GetValues<ProcessStatus>().Select(other => CountAsync(other, step: null));
        var byStep = store.Type.Steps.Select(step => CountAsync(status, step));
        var counts = await Task.WhenAll(byStatus.Concat(byStep)).ConfigureAwait(false);
        var page = await store.ListAsync(status, query["step"], query["cursor"], token).ConfigureAwait(false);
        return new { counts, Items = page.Items.Select(Summarize), page.Next };

        async Task<object> CountAsync(ProcessStatus counted, string? step)
        {
            var count = await store.CountAsync(counted, step, dueBefore: null, token).ConfigureAwait(false);
            return new { Status = counted, step, count };
        }
    }

    public async Task<ChangeCount> SendAsync(ProcessCommand command, ProcessRequest request, CancellationToken token)
    {
        var store = await OpenAsync(request.Name, token).ConfigureAwait(false);
        var process = await store.GetAsync(request.Id, token).ConfigureAwait(false);
        var isCancel = command == ProcessCommand.Cancel;
        if (process is not { HasEnded: false } || (!isCancel && process.Record.Visit != request.Visit))
        {
            throw PageProblem.Conflict("The process has moved on in the meantime. Look at it again.");
        }

        var message = new ProcessMessage(request.Id, command)
        {
            Visit = request.Visit,
            Reason = isCancel ? "An operator has cancelled the process." : null,
        };
        await store.SendAsync(message, token).ConfigureAwait(false);
        return new ChangeCount(1);
    }

    private static object Summarize(ProcessInfo process) => new
    {
        process.Id,
        process.Status,
        process.HasEnded,
        process.Step,
        process.Attempt,
        process.MaxAttempts,
        process.AwaitedSignal,
        process.ChangedAt,
        process.DueAt,
        process.Record.Visit,
        process.Record.Skipped,
        process.Record.IsUndoing,
    };

    private async Task<object> DescribeAsync(ProcessStore store, string id, CancellationToken token)
    {
        var name = store.Type.Name;
        if (await store.GetAsync(id, token).ConfigureAwait(false) is not { } process)
        {
            return new { };
        }

        var browser = new RecordBrowser(root.Value.Redis.Deployment, root.Value.Backend.Storage);
        var found = await browser.FindAsync(name, id, token).ConfigureAwait(false);
        var state = found?.Record ?? new StoredEvent(id, default, StreamFields.NoHeaders);
        return new
        {
            Process = Summarize(process),
            IdempotencyKey = process.Step is null ? null : process.Record.CreateContext(id, signal: null).IdempotencyKey,
            Error = Redact(process.Error),
            UndoReason = Redact(process.UndoReason),
            Timeline = process.Timeline.Select(entry => entry with { Text = Redact(entry.Text)! }),
            State = options.Records.Contains(name) ? _mask.Apply(state).Fields : null,
        };

        // Errors often quote a value of the state.
        string? Redact(string? text) => _mask.Apply(state with { Error = text }).Error;
    }

    private async Task<ProcessStore> OpenAsync(string? name, CancellationToken token)
    {
        var scope = await PageScope.ReadAsync(root.Value, token).ConfigureAwait(false);
        var reported = scope.Instances.SelectMany(instance => instance.Processes).Where(type => type.Name == name);
        var fullest = reported.MaxBy(type => type.Steps.Count)
            ?? throw PageProblem.NotFound($"No service has reported a process named '{name}'.");
        return new ProcessStore(root.Value.Store, fullest);
    }
}
