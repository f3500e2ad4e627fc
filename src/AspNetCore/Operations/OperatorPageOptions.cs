namespace AspireRedis.Coordination;

/// <summary>Configures the page for operators. Not safe for concurrent use.</summary>
public sealed class OperatorPageOptions
{
    /// <summary>
    /// Gets or sets the authorization policy for viewing the page. Actions require this policy too. If null (the
    /// default), <see cref="ActionPolicy"/> is used.
    /// </summary>
    public string? ViewPolicy { get; set; }

    /// <summary>
    /// Gets or sets the authorization policy for actions, such as requeuing an event. If only <see cref="ViewPolicy"/>
    /// is set, the page is read-only. Outside development, it is always read-only without this policy. Default: null.
    /// </summary>
    public string? ActionPolicy { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether the page asks for a key or token, and sends it as <c>Authorization:
    /// Bearer</c>. Anyone can then load its static files, which contain no data. Default: false, for applications whose
    /// users sign in with a cookie.
    /// </summary>
    public bool AsksForToken { get; set; }

    /// <summary>
    /// Gets the names of the properties and headers whose values the page does not show, search or edit. They apply at
    /// any depth of the events and records of all services, ignoring case. The ids of events and timers are always
    /// visible. If the set is not empty, users who may not act see only the types of exceptions. Default: none.
    /// </summary>
    public ISet<string> HiddenFields { get; } = new HashSet<string>(StringComparer.OrdinalIgnoreCase);

    /// <summary>
    /// Gets the names of the record types that the page shows when an operator looks up an id, such as <c>order</c>.
    /// They may belong to any service. Default: none.
    /// </summary>
    public ISet<string> Records { get; } = new SortedSet<string>(StringComparer.Ordinal);

    /// <summary>
    /// Gets or sets the address at which operators can read <c>docs/guides/runbooks.md</c>. Each finding then links to its section.
    /// If null (the default), the page only names the section.
    /// </summary>
    public Uri? RunbooksUrl { get; set; }

    /// <summary>
    /// Gets the URL to which the page appends a trace id, to link to the trace; null for no links. It comes from the
    /// setting <c>Operations:TraceUrl</c>, which <c>WithOperatorPage</c> provides in an AppHost.
    /// </summary>
    internal Uri? TraceUrl { get; init; }

    internal bool IsDevelopment { get; init; }

    /// <summary>
    /// Gets or sets the connection name of the deployment to show. If null (the default), the page shows the first
    /// deployment that <c>AddRedisCoordination</c> has added.
    /// </summary>
    public string? ConnectionName { get; set; }
}
