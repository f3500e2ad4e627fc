using AspireRedis.Coordination.Common;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace AspireRedis.Coordination;

/// <summary>Describes a saga. The steps run in the order of the calls. See docs/guides/sagas.md.</summary>
/// <typeparam name="T">The state of the saga, which is stored as a record.</typeparam>
public sealed class SagaBuilder<T>
    where T : class
{
    private readonly IServiceCollection _services;

    internal SagaBuilder(IServiceCollection services) => _services = services;

    internal SagaDefinition Definition { get; } = new(typeof(T));

    /// <summary>Gets the argument of <see cref="Name"/>; null if the saga has the default name.</summary>
    internal string? ConfiguredName { get; private set; }

    /// <summary>Adds a step. It is a scoped service, unless you have registered it.</summary>
    /// <typeparam name="TStep">The step. It may also implement <see cref="IUndo{T}"/>.</typeparam>
    /// <param name="name">The name of the step. Running sagas store it, so it must not change.</param>
    /// <param name="configure">Configures the retries and the timeout; null for the defaults.</param>
    /// <param name="onFailure">
    /// A function that gets the state and the error after the step has failed, and returns a result; null to fail the saga.
    /// It must have no side effects. If the saga continues and is later undone, the failed step is undone too.
    /// </param>
    /// <exception cref="ArgumentException">The name is empty or already used, or an option is out of range.</exception>
    public SagaBuilder<T> Step<TStep>(
        string name,
        Action<StepOptions>? configure = null,
        Func<T, string, Next<T>>? onFailure = null)
        where TStep : class, IStep<T>
    {
        _services.TryAddScoped<TStep>();
        var step = new CallDefinition(name, typeof(TStep), CallAsync)
        {
            OnFailure = onFailure is null ? null : (state, error) => onFailure((T)state, error).Untyped,
            HasUndo = typeof(TStep).IsAssignableTo(typeof(IUndo<T>)),
            IsTransactional = typeof(TStep).IsAssignableTo(typeof(ITransactionalStep<T>)),
        };
        return Add(step, configure);
    }

    /// <summary>Adds a step that waits for a signal. A signal that has arrived earlier counts too.</summary>
    /// <typeparam name="TSignal">The type of the signal. In a hierarchy, this is the base type.</typeparam>
    /// <param name="name">The name of the step. Running sagas store it, so it must not change.</param>
    /// <param name="timeout">The longest wait, up to ten years; <see cref="Timeout.InfiniteTimeSpan"/> for no limit.</param>
    /// <param name="onSignal">A function that returns the new state or another step result; null to leave the state unchanged.</param>
    /// <param name="onTimeout">A function that returns the result if no signal arrives in time; null to fail.</param>
    /// <param name="configure">Sets <c>IsPivot</c> or <c>IsRetired</c>; null for the defaults.</param>
    /// <remarks>The functions run inside a commit, and must have no side effects. If one throws, the saga is stuck.</remarks>
    /// <inheritdoc cref="Step" path="/exception"/>
    public SagaBuilder<T> WaitFor<TSignal>(
        string name,
        TimeSpan timeout,
        Func<T, TSignal, Next<T>>? onSignal = null,
        Func<T, Next<T>>? onTimeout = null,
        Action<StepOptions>? configure = null)
        where TSignal : class
    {
        var wait = CreateWait(name, onSignal, onTimeout);
        if (timeout == Timeout.InfiniteTimeSpan)
        {
            return Add(wait, configure);
        }

        OptionRange.CheckTime(timeout, TimeSpan.FromMilliseconds(1), SagaDefinition.MaxWait);
        return Add(wait with { Timeout = timeout }, configure);
    }

    /// <summary>Adds a step that waits for a signal until a time that depends on the state.</summary>
    /// <typeparam name="TSignal">The type of the signal. In a hierarchy, this is the base type.</typeparam>
    /// <param name="name">The name of the step. Running sagas store it, so it must not change.</param>
    /// <param name="deadline">
    /// A function that returns the time by which the signal must reach Redis, or null for no limit. It runs when the wait begins.
    /// </param>
    /// <param name="onSignal">A function that returns the new state or another step result; null to leave the state unchanged.</param>
    /// <param name="onTimeout">A function that returns the result if no signal arrives in time; null to fail.</param>
    /// <param name="configure">Sets <c>IsPivot</c> or <c>IsRetired</c>; null for the defaults.</param>
    /// <remarks>The functions run inside a commit, and must have no side effects. If one throws, the saga is stuck.</remarks>
    /// <inheritdoc cref="Step" path="/exception"/>
    public SagaBuilder<T> WaitUntil<TSignal>(
        string name,
        Func<T, DateTimeOffset?> deadline,
        Func<T, TSignal, Next<T>>? onSignal = null,
        Func<T, Next<T>>? onTimeout = null,
        Action<StepOptions>? configure = null)
        where TSignal : class
    {
        ArgumentNullException.ThrowIfNull(deadline);
        var wait = CreateWait(name, onSignal, onTimeout);
        return Add(wait with { DeadlineOf = state => deadline((T)state) }, configure);
    }

    /// <summary>Sets changes that are committed with the end of each saga, whether it is completed, undone or stopped.</summary>
    /// <param name="changes">A function without side effects. If it throws, the saga is stuck, and keeps trying.</param>
    /// <exception cref="InvalidOperationException">The saga already has such a function.</exception>
    public SagaBuilder<T> OnEnd(Func<IRedisTransaction, SagaInfo<T>, Task> changes)
    {
        ArgumentNullException.ThrowIfNull(changes);
        if (Definition.OnEnd is not null)
        {
            throw new InvalidOperationException($"OnEnd was called twice for {typeof(T)}. Make all changes in one function.");
        }

        Definition.OnEnd = (tx, saga) => changes(tx, (SagaInfo<T>)saga);
        return this;
    }

    /// <inheritdoc cref="OnEnd(Func{IRedisTransaction, SagaInfo{T}, Task})"/>
    public SagaBuilder<T> OnEnd(Action<IRedisTransaction, SagaInfo<T>> changes)
    {
        ArgumentNullException.ThrowIfNull(changes);
        return OnEnd((tx, saga) =>
        {
            changes(tx, saga);
            return Task.CompletedTask;
        });
    }

    /// <summary>Names the saga and its record, instead of the <see cref="RedisNameAttribute"/> of the state.</summary>
    /// <param name="name">The name, without braces.</param>
    public SagaBuilder<T> Name(string name)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        Definition.Name = name;
        ConfiguredName = name;
        return this;
    }

    /// <summary>Sets how long a saga is kept after its end. Default 7 days, at most ten years.</summary>
    /// <remarks>Its state is deleted with it, unless the application had stored that record before the start.</remarks>
    public SagaBuilder<T> RetentionPeriod(TimeSpan retentionPeriod)
    {
        OptionRange.CheckTime(retentionPeriod, TimeSpan.FromSeconds(1), SagaDefinition.MaxWait);
        Definition.RetentionPeriod = retentionPeriod;
        return this;
    }

    /// <summary>Configures the consumer group that runs the steps, for example its <c>MaxConcurrency</c>.</summary>
    public SagaBuilder<T> Group(Action<ConsumerGroupOptions> configure)
    {
        ArgumentNullException.ThrowIfNull(configure);
        Definition.ConfigureGroup += configure;
        return this;
    }

    private static WaitDefinition CreateWait<TSignal>(string name, Func<T, TSignal, Next<T>>? onSignal, Func<T, Next<T>>? onTimeout)
    {
        onSignal ??= (state, _) => state;
        onTimeout ??= _ => Next.Fail($"The wait for '{name}' has timed out.");
        return new WaitDefinition(name, typeof(TSignal))
        {
            OnSignal = (state, signal) => onSignal((T)state, (TSignal)signal).Untyped,
            OnTimeout = state => onTimeout((T)state).Untyped,
        };
    }

    private static async Task<Next> CallAsync(object step, object state, StepContext context, CancellationToken token)
    {
        if (context.UndoReason is null)
        {
            var next = await ((IStep<T>)step).RunAsync((T)state, context, token).ConfigureAwait(false);
            return next.Untyped;
        }

        await ((IUndo<T>)step).UndoAsync((T)state, context, token).ConfigureAwait(false);
        return new Next();
    }

    private SagaBuilder<T> Add(StepDefinition step, Action<StepOptions>? configure)
    {
        if (string.IsNullOrWhiteSpace(step.Name) || Definition.Find(step.Name) is not null)
        {
            throw new ArgumentException($"Each step of {typeof(T)} needs a name of its own, unlike '{step.Name}'.");
        }

        InputLimits.CheckName(step.Name, "The name of a step");
        configure?.Invoke(step.Options);
        step.Options.Validate();
        Definition.Steps.Add(step);
        return this;
    }
}
