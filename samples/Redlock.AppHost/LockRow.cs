using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

/// <summary>Adds a row to the dashboard that shows who holds the lock, according to the contenders themselves.</summary>
internal static class LockRow
{
    private static readonly HttpClient s_http = new() { Timeout = TimeSpan.FromSeconds(1) };

    public static void AddLockRow(this IDistributedApplicationBuilder builder, string name, List<EndpointReference> contenders)
    {
        builder.AddResource(new LockResource(name))
            .WithInitialState(new() { ResourceType = "Redlock", State = KnownResourceStates.Starting, Properties = [] })
            .WithIconName("LockClosed")
            .ExcludeFromManifest()
            .OnInitializeResource(async (row, initialize, _) =>
            {
                var stopping = initialize.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
                while (!stopping.IsCancellationRequested)
                {
                    var answers = await Task.WhenAll(contenders.Select(AskAsync));
                    var (state, text) = Describe([.. answers.OfType<Answer>()]);
                    await initialize.Notifications.PublishUpdateAsync(row, snapshot => snapshot with
                    {
                        State = state,
                        Properties = [new(CustomResourceKnownProperties.Source, text)],
                    });
                    await Task.Delay(TimeSpan.FromMilliseconds(500), stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }
            });
    }

    private static (ResourceStateSnapshot State, string Text) Describe(List<Answer> answers)
    {
        var holders = answers.FindAll(answer => answer.FencingToken is not null);
        if (holders.Count > 0)
        {
            var holder = holders.MaxBy(answer => answer.FencingToken)!;
            return (new(KnownResourceStates.Running, null), $"{holder.Name} holds it, token {holder.FencingToken}");
        }

        if (answers.Exists(answer => answer.LacksMajority))
        {
            return (new("No majority", KnownResourceStateStyles.Error), "nobody can acquire it");
        }

        return (new(KnownResourceStates.Running, null), "free");
    }

    private static async Task<Answer?> AskAsync(EndpointReference contender)
    {
        try
        {
            var answer = await s_http.GetFromJsonAsync<Answer>(await contender.GetValueAsync());
            return answer is null ? null : answer with { Name = contender.Resource.Name };
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException)
        {
            // The contender is starting, or the user has stopped it.
            return null;
        }
    }

    private sealed class LockResource(string name) : Resource(name);

    private sealed record Answer(string? Name, long? FencingToken, bool LacksMajority);
}
