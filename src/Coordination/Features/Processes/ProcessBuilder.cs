using System.Diagnostics.CodeAnalysis;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace AspireRedis.Coordination;

/// <summary>Describes a process. The steps run in the order of the calls. See docs/guides/processes.md.</summary>
/// <typeparam name="T">The state of the process, which is stored as a record.</typeparam>
public sealed class ProcessBuilder<T>
    where T : class
{
    private readonly IServiceCollection _services;

    internal ProcessBuilder(IServiceCollection services) => _services = services;

    internal ProcessDefinition Definition { get; } = new(typeof(T));

    /// <summary>Gets the argument of <see cref="Name"/>; null if the process has the default name.</summary>
    internal string? ConfiguredName { get; private set; }

    /// <summary>Adds a step. It is a scoped service, unless you have registered it.</summary>
    /// <typeparam name="TStep">The step. It may also implement <see cref="IUndo{T}"/>.</typeparam>
    /// <param name="name">The name of the step. Running processes store it, so it must not change.</param>
    /// <param name="configure">Configures the retries and the timeout; null for the defaults.</param>
    /// <exception cref="ArgumentException">The name is empty or already used, or an option is out of range.</exception>
    public ProcessBuilder<T> Step<[DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] TStep>(
        string name,
        Action<StepOptions>? configure = null)
        where TStep : class, IStep<T>
    {
        _services.TryAddScoped<TStep>();
        var step = new StepDefinition(name, CallAsync<TStep>)
        {
            HasUndo = typeof(TStep).IsAssignableTo(typeof(IUndo<T>)),
            IsTransactional = typeof(TStep).IsAssignableTo(typeof(ITransactionalStep<T>)),
        };
        return Add(step, configure);
    }

    /// <summary>Adds a step that waits for a signal. A signal that has arrived earlier counts too.</summary>
    /// <typeparam name="TSignal">The type of the signal. In a hierarchy, this is the base type.</typeparam>
    /// <param name="name">The name of the step. Running processes store it, so it must not change.</param>
    /// <param name="timeout">The longest wait, up to ten years.</param>
    /// <param name="onSignal">A function that returns the new state or another step result; null to leave the state unchanged.</param>
    /// <param name="onTimeout">A function that returns the result if no signal arrives in time; null to undo the process.</param>
    /// <param name="configure">Configures the step; null for the defaults.</param>
    /// <inheritdoc cref="Step" path="/exception"/>
    public ProcessBuilder<T> WaitFor<TSignal>(
        string name,
        TimeSpan timeout,
        Func<T, TSignal, Next<T>>? onSignal = null,
        Func<T, Next<T>>? onTimeout = null,
        Action<StepOptions>? configure = null)
        where TSignal : class
    {
        OptionRange.CheckTime(timeout, TimeSpan.FromMilliseconds(1), ProcessDefinition.MaxWait);
        onSignal ??= (state, _) => state;
        onTimeout ??= _ => Next.Fail($"The wait for '{name}' has timed out.");
        return Add(new StepDefinition(name, EndWait) { Signal = typeof(TSignal), SignalTimeout = timeout }, configure);

        Task<Next> EndWait(IServiceProvider scope, object state, StepContext context, CancellationToken token)
        {
            var next = context.Signal is TSignal signal ? onSignal((T)state, signal) : onTimeout((T)state);
            return Task.FromResult(next.Untyped);
        }
    }

    /// <summary>Names the process and its record. The default is the name of the state's type in kebab case.</summary>
    /// <param name="name">The name, without braces. Set the earlier name before you rename or move the class.</param>
    public ProcessBuilder<T> Name(string name)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        Definition.Name = name;
        ConfiguredName = name;
        return this;
    }

    /// <summary>Sets how long a process and its state are kept after its end. Default 7 days, at most ten years.</summary>
    public ProcessBuilder<T> RetentionPeriod(TimeSpan retentionPeriod)
    {
        OptionRange.CheckTime(retentionPeriod, TimeSpan.FromSeconds(1), ProcessDefinition.MaxWait);
        Definition.RetentionPeriod = retentionPeriod;
        return this;
    }

    /// <summary>Configures the consumer group that runs the steps, for example its <c>MaxConcurrency</c>.</summary>
    public ProcessBuilder<T> Group(Action<ConsumerGroupOptions> configure)
    {
        ArgumentNullException.ThrowIfNull(configure);
        Definition.ConfigureGroup += configure;
        return this;
    }

    private static async Task<Next> CallAsync<TStep>(
        IServiceProvider scope,
        object state,
        StepContext context,
        CancellationToken token)
        where TStep : class, IStep<T>
    {
        var step = scope.GetRequiredService<TStep>();
        if (context.UndoReason is null)
        {
            var next = await step.RunAsync((T)state, context, token).ConfigureAwait(false);
            return next.Untyped;
        }

        await ((IUndo<T>)step).UndoAsync((T)state, context, token).ConfigureAwait(false);
        return new Next();
    }

    private ProcessBuilder<T> Add(StepDefinition step, Action<StepOptions>? configure)
    {
        if (string.IsNullOrWhiteSpace(step.Name) || Definition.Find(step.Name) is not null)
        {
            throw new ArgumentException($"Each step of {typeof(T)} needs a name of its own, unlike '{step.Name}'.");
        }

        configure?.Invoke(step.Options);
        step.Options.Validate();
        Definition.Steps.Add(step);
        return this;
    }
}
